"""The steps of a script. A step holds all that is needed to run it, so any subset of the steps is a script too."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Step:
    """One statement.

    `sql` is None if only Meridian runs the step, which must then succeed. `meridian_sql` replaces `sql` on Meridian,
    and may use the psql variables :'region0' and :'region1'.
    """

    sql: str | None
    meridian_sql: str | None = None
    is_ordered: bool = False
    copy_data: str | None = None

    @property
    def for_meridian(self) -> str:
        return self.meridian_sql or self.sql or ""


@dataclass(frozen=True)
class Script:
    """`setup` must succeed on both servers. The steps of `work` may fail, if they fail on both."""

    seed: int
    setup: list[Step]
    work: list[Step]

    @property
    def steps(self) -> list[Step]:
        return self.setup + self.work


def only_meridian(sql: str) -> Step:
    return Step(None, sql)
