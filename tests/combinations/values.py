"""Maps numbers to values of each column type, as literals or as SQL expressions.

Different numbers give unequal values. One number gives equal values in every spelling: `a5` and `A5` under a
case-insensitive collation, or `2.5` and `2.50`. A literal and an expression for the same number are equal.
"""

import hashlib
import uuid
from dataclasses import dataclass, replace
from typing import Literal

# These sort differently by bytes and under ICU.
INITIALS = "aBécD"


@dataclass(frozen=True)
class Computed:
    """A non-negative integer that the server computes. It has the arithmetic of `int`."""

    sql: str

    def __str__(self) -> str:
        return self.sql

    def __add__(self, other: "Number") -> "Computed":
        return self if other == 0 else Computed(f"({self} + {other})")

    def __radd__(self, other: int) -> "Computed":
        return self + other

    def __mul__(self, other: int) -> "Computed":
        return self if other == 1 else Computed(f"({self} * {other})")

    def __floordiv__(self, other: int) -> "Computed":
        return self if other == 1 else Computed(f"({self} / {other})")

    def __mod__(self, other: int) -> "Computed":
        return Computed(f"({self} % {other})")


Number = int | Computed


def unless_zero(number: Number, value: str, otherwise: str = "NULL") -> str:
    """`value`, or `otherwise` if the number is zero."""
    if isinstance(number, int):
        return value if number else otherwise
    return f"CASE WHEN {number} = 0 THEN {otherwise} ELSE {value} END"


@dataclass(frozen=True)
class Kind:
    """A column type with its collation."""

    family: Literal["integer", "numeric", "uuid", "text"]
    type_name: str
    collation: str | None = None
    ignores_case: bool = False

    @property
    def declaration(self) -> str:
        return f"{self.type_name} COLLATE {self.collation}" if self.collation else self.type_name

    @property
    def can_colocate(self) -> bool:
        """docs/sql/colocation.md lists the types."""
        return self.family != "numeric" and not self.ignores_case

    @property
    def can_partition(self) -> bool:
        """Meridian refuses partition keys under a nondeterministic collation, and those of type `citext`."""
        return not self.ignores_case

    @property
    def widened(self) -> "Kind":
        """Another type, if there is one, that holds the same values under the same collation."""
        others = {"int": "bigint", "numeric": "numeric(20, 4)", "text": "varchar(60)", "varchar(40)": "text"}
        return replace(self, type_name=others.get(self.type_name, self.type_name))

    def value(self, number: Number, spelling: int = 0) -> str:
        return self._literal(number, spelling) if isinstance(number, int) else self._expression(number, spelling)

    def folded(self, sql: str) -> str:
        """An expression that prints all equal values alike."""
        if self.ignores_case:
            return f'lower({sql}::text COLLATE "default")'
        return f"trim_scale({sql})" if self.family == "numeric" else sql

    def respelled(self, sql: str) -> str:
        """An equal value, in another spelling if the type has one."""
        if self.ignores_case:
            return f"upper({sql}::text)"
        return f"{sql} * 1.0" if self.family == "numeric" else sql

    def _literal(self, number: int, spelling: int) -> str:
        if self.family == "integer":
            return str(number)
        if self.family == "numeric":
            return f"{number / 2:.{1 + spelling % 2}f}"
        if self.family == "uuid":
            return f"'{uuid.UUID(hashlib.md5(str(number).encode()).hexdigest())}'"
        return f"'{self._initials(spelling)[number % len(INITIALS)]}{number}'"

    def _expression(self, number: Computed, spelling: int) -> str:
        if self.family == "integer":
            return str(number)
        if self.family == "numeric":
            return f"({number} * {0.5:.{1 + spelling % 2}f})"
        if self.family == "uuid":
            return f"md5({number}::text)::uuid"
        text = f"(substr('{self._initials(spelling)}', {number % len(INITIALS) + 1}, 1) || {number})"
        return f"{text}::citext" if self.type_name == "citext" else text

    def _initials(self, spelling: int) -> str:
        return (INITIALS, INITIALS.upper(), INITIALS.lower())[spelling % 3] if self.ignores_case else INITIALS


INTEGER = Kind("integer", "int")
CASE_INSENSITIVE = Kind("text", "text", "ci", ignores_case=True)
CITEXT = Kind("text", "citext", ignores_case=True)

# A kind that is listed more than once is chosen more often.
TEXT_KINDS = [
    Kind("text", "text"),
    Kind("text", "text", '"C"'),
    Kind("text", "text", "english"),
    Kind("text", "varchar(40)", "english"),
    Kind("text", "varchar(40)", "ci", ignores_case=True),
    CASE_INSENSITIVE,
    CASE_INSENSITIVE,
    CASE_INSENSITIVE,
    CITEXT,
]
KEY_KINDS = [
    *TEXT_KINDS,
    *[INTEGER] * 3,
    Kind("integer", "bigint"),
    Kind("uuid", "uuid"),
    Kind("numeric", "numeric"),
]
TENANT_KINDS = [*KEY_KINDS, *[INTEGER] * 12]
