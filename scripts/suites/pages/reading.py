"""Uses a trace viewer as a person does: by typing, clicking and reading."""

import re
import subprocess
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from playwright.sync_api import Locator, Page, expect

READ_ROWS = "rows => rows.map(row => [row.title, ...[...row.children].slice(1).map(part => part.textContent)])"


class Row(NamedTuple):
    sender: int
    receiver: int
    # In microseconds.
    time: int
    text: str
    remark: str = ""


def open_page(page: Page, path: str, fragment: str = "") -> None:
    page.goto(Path(path).absolute().as_uri() + fragment)


@contextmanager
def served(page: Page, recording: str) -> Generator[None]:
    with subprocess.Popen(["splay", "replay", recording, "--page"], stderr=subprocess.PIPE, text=True) as server:
        try:
            assert server.stderr
            page.goto(next(match[0] for line in server.stderr if (match := re.search(r"http://\S+", line))))
            yield
        finally:
            server.kill()


def find(page: Page, words: str) -> None:
    """Searches, and goes to the first hit of the run."""
    field = page.locator("#search")
    field.press("Escape")
    page.keyboard.press("Home")
    field.fill(words)
    field.press("Enter")


def list_of(page: Page, title: str) -> Locator:
    return page.locator("details.list", has=page.locator("summary", has_text=re.compile(rf"^{title} \(")))


def size_of(page: Page, title: str) -> int:
    """The number in the title of a list. The panel leaves out empty lists."""
    texts = list_of(page, title).locator("summary").all_inner_texts()
    return int(re.sub(r"\D", "", texts[0])) if texts else 0


def unfold(page: Page, title: str) -> Locator:
    details = list_of(page, title)
    if details.count() and details.get_attribute("open") is None:
        details.locator("summary").click()
        expect(details).to_have_attribute("open", "")
    while details.locator(".more").count():
        details.locator(".more button").first.click()
    return details


def rows_of(page: Page, title: str) -> list[Row]:
    rows = []
    for time, nodes, *texts in unfold(page, title).locator("button.row").evaluate_all(READ_ROWS):
        sender, receiver = nodes.split(" → ")
        rows.append(Row(int(sender), int(receiver), int(re.sub(r"\D", "", time)), *texts))
    assert len(rows) == size_of(page, title), title
    return rows


def expect_rows(page: Page, title: str, expected: list[Row]) -> None:
    """The listing rounds a time to microseconds, and the page cuts it. An expected row's text and remark may be beginnings."""
    shown = rows_of(page, title)
    assert len(shown) == len(expected), (title, len(shown), len(expected), shown[:5], expected[:5])

    def order(row: Row) -> tuple[int, int, str, int]:
        return (row.sender, row.receiver, row.text if all_texts else "", row.time)

    all_texts = all(row.text for row in expected)
    for row, other in zip(sorted(shown, key=order), sorted(expected, key=order), strict=True):
        is_same = row[:2] == other[:2] and abs(row.time - other.time) <= 1
        assert is_same and row.text.startswith(other.text) and row.remark.startswith(other.remark), (title, row, other)
