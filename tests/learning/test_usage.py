"""The tokens of the chat model in `GET /usage`."""


async def test_the_tokens_of_learning_count_and_its_notes_are_no_writes(start):
    async with start() as api:
        await api.say("s", "[health] I am allergic to walnuts.")
        assert await api.learn()

        step = (await api.call("GET", "/usage"))["steps"][-1]

        assert step["writes"] == 1
        assert step["input_tokens"] > step["output_tokens"] > 0
        assert step["input_tokens"] + step["output_tokens"] == (await api.call("GET", "/learning"))["tokens_today"]
