"""Lists of seeds on a command line, such as 1-300,412."""

import argparse


def parse_seeds(text: str) -> list[int]:
    seeds: list[int] = []
    for part in text.split(","):
        first, _, last = part.partition("-")
        if int(first) > int(last or first):
            raise argparse.ArgumentTypeError(f"the range {part} is empty")
        seeds += range(int(first), int(last or first) + 1)
    return seeds
