import pytest

from engram.chat_formats.reasoning import strip_reasoning


@pytest.mark.parametrize(
    ("text", "answer"),
    [
        ("<think>Hm.</think>Yes.", "Yes."),
        ("Hm.\n</think>\n\nYes.", "Yes."),
        ("Hm.</think>Yes.", "Yes."),
        ('Hm.</think>{"notes": []}', '{"notes": []}'),
        ("[THINK]Hm.[/THINK]Yes.", "Yes."),
        ("<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>final<|message|>Yes.", "Yes."),
        ("<think>Try ```py\nx```</think>\nOne moment.\n<think>More.</think>\nYes.", "Yes."),
        ("<thinking>It was cut off", ""),
        ("<think>Hm.</think>\nClose it with `</think>`\n", "Close it with `</think>`\n"),
    ],
)
def test_only_the_answer_is_left(text, answer):
    assert strip_reasoning(text) == answer


@pytest.mark.parametrize(
    "text",
    [
        "I think so.",
        "The prompt: reason in <thinking>tags</thinking>\nand then answer.",
        "Like this:\n```\n<think>\nsteps\n</think>\n```",
        'It ends with "</think>".',
        "Split at </think> and keep the rest.",
    ],
)
def test_an_answer_about_such_tags_is_whole(text):
    assert strip_reasoning(text) == text
