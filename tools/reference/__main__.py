"""Write the generated pages into `docs/`: `python -m tools.reference`. With `--words`, count the words of the guides."""

import argparse
import sys

from tools.reference.pages import DOCS, render_all_pages


def main() -> None:
    """Write the pages, or print the count."""
    parser = argparse.ArgumentParser(prog="python -m tools.reference", description=__doc__)
    parser.add_argument("--words", action="store_true", help="print the number of words in the guides; write nothing")
    counts_words = parser.parse_args().words
    pages = render_all_pages()
    if counts_words:
        reference = {*pages, "contexts.md", "rules.md", "rules-integrations.md", "rules-operations.md"}
        texts = [page.read_text(encoding="utf-8") for page in DOCS.glob("*.md") if page.name not in reference]
        sys.stdout.write(f"{sum(len(text.split()) for text in texts)}\n")
        return
    for name, text in pages.items():
        (DOCS / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
