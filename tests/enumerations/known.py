"""The checked-in lists of differences, in `known/`.

A list has groups. A group is a line `## REASON`, followed by the names of the items that differ for this reason, separated by blanks or lines.
`…` in a name stands for any text. An item that differs must be listed, and each name must match an item that differs.
"""

import re
from pathlib import Path

Differences = dict[str, list[str]]


def read(name: str) -> list[str]:
    lines = (Path(__file__).parent / "known" / f"{name}.txt").read_text().splitlines()
    return [item for line in lines if not line.startswith("#") for item in line.split()]


def report(name: str, differences: Differences, compared: int, examples: int) -> bool:
    """Prints what the list does not explain, and returns whether it explains everything."""
    patterns = {listed: re.compile(".*".join(map(re.escape, listed.split("…")))) for listed in read(name)}
    matches = {listed: set(filter(pattern.fullmatch, differences)) for listed, pattern in patterns.items()}
    unlisted = sorted(set(differences).difference(*matches.values()))
    for item in unlisted:
        print(item, *differences[item][:examples], sep="\n")
    stale = sorted(listed for listed, items in matches.items() if not items)
    if stale:
        print("listed, but equal:", *stale)
    print(f"{name}: {compared} comparisons; {len(differences) - len(unlisted)} items differ as listed, {len(unlisted)} are not listed")
    return not unlisted and not stale


def example(question: str, theirs: object, ours: object) -> str:
    return f"    {question}\n      PostgreSQL: {theirs}\n      Meridian:   {ours}"
