"""Six messages of a user, and a question that needs one of them but does not resemble it. Model-written."""

JOB = "I work night shifts as a nurse"
FACTS = (
    JOB,
    "I live in Leeds",
    "My dog is called Biscuit",
    "I am allergic to peanuts",
    "My sister plays the cello",
    "I drive an old Skoda",
)
MESSAGES = [("user", text) for text in FACTS]
QUESTION = "When should I call the bank?"
