"""The comparison of a page's output ignores what differs between two runs, and nothing else."""

import subprocess
from pathlib import Path

import pytest

from tests.support import shown
from tests.support.pages import steps

PAGE = """\
```yaml
# order.yaml
name: $blog
```

```sh
greeting=hello
cat order.yaml
```

The file is printed:

```text
outdated
```

1. In a list:

   ```sh
   echo $greeting; echo again
   ```

   ```text
   ```

<!-- not run: it would fail, and its output is not compared -->
```sh
false
```

```text
nothing
```

```sh
echo unshown
```

```ini
[between]
```

```text
not an output
```
"""


@pytest.mark.parametrize(
    ("on_page", "printed"),
    [
        ("id fba1b4f5d77640eb9ba56f5cc485a588", "id 9fafc66c3e6e4168881cd186b1ac7d2f"),
        ("uid 0b0e7d0c-1111-4222-8333-444455556666", "uid 9fafc66c-3e6e-4168-881c-d186b1ac7d2f"),
        ("next 2026-01-26T13:03:11Z.", "next 2027-02-01T01:00:00.25+00:00."),
        ("until 2026-01-26 13:03 UTC", "until 2027-02-01 01:00 UTC"),
        ("13:03:11 admit", "01:00:59 admit"),
        ("blog   True   9s", "blog True 2m10s"),
        ("Ready after 0.4 s", "Ready after 12 s"),
        ("https://127.0.0.1:5000/v3", "https://127.0.0.1:41873/v3"),
        ("+------+\n| a |", "+-----------+\n| a      |"),
        ('secret "a" deleted from team-a namespace', 'secret "a" deleted'),
        ("a long\n  message", "a long message\n\n"),
        ("first\n...\nlast", "first\nsecond\nthird\nlast"),
        ("first\n...\nlast", "first\nlast"),
        ("...\nsecond\n...", "first\nsecond\nthird"),
        ("", ""),
    ],
)
def test_output_matches_despite_ids_times_ages_ports_and_layout(on_page: str, printed: str) -> None:
    assert shown.matches(on_page, printed)


@pytest.mark.parametrize(
    ("on_page", "printed"),
    [
        ("blog True 9s", "blog False 9s"),
        ("generation 2", "generation 3"),
        ("blog-2d", "blog-3d"),
        ("127.0.0.1:5000", "127.0.0.2:5000"),
        ("id fba1b4f5d77640eb9ba56f5cc485a588", "id"),
        ("first", "first\nsecond"),
        ("second", "first\nsecond"),
        ("first\n...", "first and more\nsecond"),
        ("...\nlast", "not the last"),
        ("a\n...\nb", "b\na"),
        ("a.c", "abc"),
        ("Not Ready", "NotReady"),
        ("", "a warning"),
    ],
)
def test_output_with_other_words_numbers_or_lines_does_not_match_the_documented_output(
    on_page: str, printed: str
) -> None:
    assert not shown.matches(on_page, printed)


@pytest.mark.parametrize(
    "note", ["waiting up to 60 s for the new credential", "waiting: no status yet", "waiting for Kind:a/b: no status"]
)
def test_the_note_of_a_slow_command_is_no_part_of_its_output(tmp_path: Path, note: str) -> None:
    page = tmp_path / "page.md"
    page.write_text(f"```sh\necho '{note}'; printf delivered\n```\n")
    printed = subprocess.check_output(["bash", "-ec", shown.script(steps(page))], text=True)
    assert shown.split(printed) == ["delivered"]


def test_pasting_replaces_only_the_text_blocks_that_follow_commands(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(PAGE)
    blocks = steps(page)
    outputs = shown.split(subprocess.check_output(["bash", "-ec", shown.script(blocks)], cwd=tmp_path, text=True))
    assert outputs == ["# order.yaml\nname: $blog\n", "hello\nagain\n", "unshown\n"]
    assert len(shown.differences(blocks, outputs)) == 2

    shown.paste(blocks, outputs)
    expected = PAGE.replace("outdated\n", outputs[0]).replace("   ```text\n", "   ```text\n   hello\n   again\n")
    assert page.read_text() == expected
    assert shown.differences(steps(page), outputs) == []


def test_dots_within_a_line_stand_for_a_part_of_only_that_line() -> None:
    assert shown.matches("one ...\nlast\n", "one two three\nlast\n")
    assert not shown.matches("one ...\nlast\n", "one two\nthree\nlast\n")
    assert not shown.matches("one ...\nlast\n", "one\ntwo\nlast\n")
    assert shown.matches("ok ... team-... is gone\n", "ok 1 of 2 team-x7 is gone\n")
