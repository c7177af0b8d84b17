"""Prints the modules and the tests that took longest, from nextest's JUnit report."""

import sys
from collections import Counter
from xml.etree import ElementTree

SHOWN = 15


def print_longest(title: str, milliseconds: Counter[str]) -> None:
    print(f"slowest {title}:")
    for name, time in milliseconds.most_common(SHOWN):
        print(f"{time / 1000:6.0f} s  {name}")


def main(report: str) -> None:
    tests: Counter[str] = Counter()
    modules: Counter[str] = Counter()
    for case in ElementTree.parse(report).iter("testcase"):
        program, name = case.attrib["classname"], case.attrib["name"]
        time = round(float(case.attrib.get("time", "0")) * 1000)
        tests[f"{program} {name}"] = time
        modules[f"{program} {name.split('::')[0]}"] += time
    print_longest("modules", modules)
    print_longest("tests", tests)


if __name__ == "__main__":
    main(sys.argv[1])
