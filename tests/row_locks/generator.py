"""Draws the script of a seed.

A conflict needs several steps that meet at one row. So a seed prefers one owner, and uses only some kinds of
statements. Each session gets a sequence of transactions, and the sequences are interleaved at random.
"""

from collections.abc import Callable
from random import Random

from . import items, queries, writes
from .schema import ACTIONS, REGIONS, Placement, Schema, first_items, first_rows
from .script import READ_COMMITTED, REPEATABLE_READ, Client, Control, Script, Statement, Step

FEW_ROWS = 4
# More than one batch or page under low thresholds.
SOME_ROWS = 40
# More than the 512 parents that a transaction locks at its gateway.
MANY_ROWS = 1_000
# More than the 16,384 rows after which an UPDATE or DELETE writes whole pages.
MOST_ROWS = 20_000

# Draws statements that a session runs in a row.
Kind = Callable[[], list[Statement]]


def generate(seed: int) -> Script:
    random = Random(seed)
    low_thresholds = random.random() < 0.3
    if low_thresholds:
        rows = random.choice([FEW_ROWS, FEW_ROWS, SOME_ROWS])
    else:
        rows = random.choices([FEW_ROWS, MANY_ROWS, MOST_ROWS], [83, 13, 4])[0]
    # Parents in a GLOBAL table have a locking protocol of their own, with a limit that only many rows reach.
    placement = random.choice([*Placement, *[Placement.GLOBAL_PARENT] * (4 if rows == MANY_ROWS else 1)])
    schema = Schema(placement, random.choice(ACTIONS))
    uses_items = rows in (SOME_ROWS, MOST_ROWS) and random.random() < 0.6
    owners = FEW_ROWS if uses_items else rows
    named = [1, 2, owners - 1, owners]
    levels = random.choice([[READ_COMMITTED], [READ_COMMITTED], [REPEATABLE_READ], [READ_COMMITTED, REPEATABLE_READ]])
    clients = {name: Client(random.choice(levels), random.choice(REGIONS)) for name in "ABC"[: random.randint(2, 3)]}
    kinds = _item_kinds(random, rows) if uses_items else _Statements(random, placement, named).kinds(is_large=owners > FEW_ROWS)
    steps = _interleave(random, [_session_steps(random, name, client, kinds) for name, client in clients.items()])
    loads = first_rows(random, owners, named) + ([first_items(random, rows)] if uses_items else [])
    return Script(seed, schema, low_thresholds, rows, loads, clients, steps)


def _item_kinds(random: Random, rows: int) -> list[Kind]:
    named = [1, rows - 1, rows, rows]
    return [
        *[lambda: [items.change_items(random)]] * 2,
        *[lambda: [items.lock_item(random, random.choice(named))]] * 4,
        lambda: [items.change_item(random, random.choice(named))],
        lambda: [items.read_items()],
    ]


class _Statements:
    def __init__(self, random: Random, placement: Placement, named: list[int]) -> None:
        self._random = random
        self._placement = placement
        self._present = named
        self._absent = [named[-1] + 1, named[-1] + 2]
        # The last rows of a large table lie beyond the thresholds.
        self._preferred = random.choice(named[-2:])

    def kinds(self, is_large: bool) -> list[Kind]:
        """The kinds of statements of one seed. One that is listed twice is drawn twice as often."""
        random = self._random
        queue: list[Kind] = [
            *[lambda: [queries.lock_jobs(random)]] * 8,
            *[lambda: [writes.take_job()]] * 2,
            *[lambda: [writes.update_job(random)]] * 2,
            *[lambda: [queries.lock_join(random)]] * 2,
            lambda: [queries.lock_by_cursor(random)],
            lambda: [writes.delete_done_jobs()],
            lambda: [writes.delete_job(random)],
            lambda: [writes.update_owner(random, self._owner())],
        ]
        references: list[Kind] = [
            *[lambda: [queries.lock_owner(random, self._owner())]] * 2,
            *[lambda: [self._insert_child(self._owner())]] * 2,
            self._insert_child_and_update_owner,
            lambda: [writes.reassign_job(random, self._owner())],
            lambda: [writes.update_owner(random, self._owner())],
            lambda: [writes.delete_owner(random, self._owner())],
            self._change_owner_key,
            self._delete_children_and_owner,
        ]
        upserts: list[Kind] = [
            *[lambda: [writes.insert_owner(random, self._any_owner(), self._any_owner())]] * 3,
            lambda: [writes.upsert_job(random, self._owner())],
            lambda: [writes.insert_note(random, self._owner())],
            lambda: [writes.delete_owner(random, self._any_owner())],
        ]
        bulk: list[Kind] = [
            *[lambda: [writes.change_owners(random, self._owner())]] * 3,
            *[lambda: [queries.lock_owners(random, self._owner())]] * 3,
            *[lambda: [queries.lock_owner(random, self._owner())]] * 2,
            *[lambda: [self._insert_child(self._owner())]] * 2,
            lambda: [writes.change_jobs(random)],
        ]
        everything = queue + references + upserts + bulk
        theme = bulk if is_large else random.choice([queue, references, references, upserts, bulk, everything])
        kinds = [*theme, *random.sample(everything, 2), lambda: [queries.read(random, self._owner())]]
        if self._placement.is_by_row:
            kinds.append(lambda: [writes.move_owner(random, self._owner(), self._placement)])
        return kinds

    def _owner(self) -> int:
        return self._preferred if self._random.random() < 0.65 else self._random.choice([*self._present, self._absent[0]])

    def _any_owner(self) -> int:
        return self._random.choice([self._owner(), *self._absent])

    def _insert_child(self, owner: int) -> Statement:
        return self._random.choice([writes.insert_job, writes.insert_note])(self._random, owner)

    def _insert_child_and_update_owner(self) -> list[Statement]:
        owner = self._owner()
        return [self._insert_child(owner), writes.update_owner(self._random, owner)]

    def _delete_children_and_owner(self) -> list[Statement]:
        owner = self._owner()
        return [writes.delete_children(self._random, owner), writes.delete_owner(self._random, owner)]

    def _change_owner_key(self) -> list[Statement]:
        owner = self._owner()
        other = self._random.choice([other for other in [*self._present[:2], *self._absent, *self._absent] if other != owner])
        return [writes.change_owner_key(self._random, owner, other)]


def _session_steps(random: Random, name: str, client: Client, kinds: list[Kind]) -> list[Step]:
    steps: list[Step] = []
    for _ in range(random.randint(2, 3)):
        # Outside a block, Meridian would run a statement again where PostgreSQL's REPEATABLE READ reports 40001.
        if client.level == READ_COMMITTED and random.random() < 0.2:
            steps += [Step(name, statement, autocommit=";" not in statement.sql) for statement in random.choice(kinds)()]
            continue
        actions: list[Statement | Control] = [statement for _ in range(random.randint(1, 4)) for statement in random.choice(kinds)()]
        if random.random() < 0.3:
            start = random.randrange(len(actions))
            actions.insert(random.randint(start + 1, len(actions)), random.choice([*[Control.ROLLBACK_TO] * 3, Control.RELEASE]))
            actions.insert(start, Control.SAVEPOINT)
        actions.append(Control.COMMIT if random.random() < 0.8 else Control.ROLLBACK)
        steps += [Step(name, action) for action in actions]
    return steps


def _interleave(random: Random, sessions: list[list[Step]]) -> list[Step]:
    turns = [iterator for steps in sessions for iterator in [iter(steps)] * len(steps)]
    random.shuffle(turns)
    return [next(iterator) for iterator in turns]
