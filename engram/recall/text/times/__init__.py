"""The times that a text names. Pure: all are relative to a given moment.

* `translation` rewrites the time words of further scripts in English, and `lexicons` has those of nine languages.
* `tokens` reduces a text to a few English time words, so that one grammar reads all languages.
* `mentions` finds single times among those, and `periods` joins them: "the first week of" "May", "from" "May" "to" "July".
* `day_filters` keeps or leaves out some of their days: "Sundays" "in July", "last week" "except" "Tuesday".
* `parsing` is the entry point.
"""
