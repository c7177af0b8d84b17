"""Statements on `item`, a large table without foreign keys."""

from random import Random

from .script import Key, Statement

ITEM = ("item",)


def _key(random: Random, item: int) -> Key:
    by_id = Key("item", item, f"id = {item}", is_primary=True)
    return random.choice([by_id, by_id, Key("item", item, f"code = {item * 10}", is_primary=False)])


def lock_item(random: Random, item: int) -> Statement:
    key = _key(random, item)
    strength = random.choice(["update", "no key update", "share", "key share", "key share"])
    wait = random.choice(["", "", "", " skip locked", " nowait"])
    return Statement(f"select id, code, stock from item where {key.condition} for {strength}{wait}", tables=ITEM, keys=(key,))


def change_item(random: Random, item: int) -> Statement:
    key = _key(random, item)
    change = random.choice(["update item set stock = stock + 1", "update item set code = -code", "delete from item"])
    return Statement(f"{change} where {key.condition}", tables=ITEM, keys=(key,))


def change_items(random: Random) -> Statement:
    codes = "update item set code = -code"
    sql = random.choice([codes, codes, "update item set stock = stock + 1", "delete from item", "delete from item where id % 10 <> 0"])
    return Statement(sql, tables=ITEM, unordered=ITEM)


def read_items() -> Statement:
    return Statement("select count(*), sum(code), sum(stock) from item")
