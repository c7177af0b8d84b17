"""Runs a graph without a language model, with its state in the database."""

import operator
import os
from concurrent.futures import ThreadPoolExecutor
from typing import Annotated, TypedDict

from langgraph.checkpoint.postgres import PostgresSaver
from langgraph.graph import START, StateGraph
from langgraph.store.postgres import PostgresStore
from langgraph.types import Command, Send, interrupt
from psycopg.rows import dict_row
from psycopg_pool import ConnectionPool

from steps import finish, same, step


class State(TypedDict):
    count: int
    squares: Annotated[list[int], operator.add]
    verdict: str


pool = ConnectionPool(os.environ["DATABASE_URL"], kwargs={"autocommit": True, "prepare_threshold": 0, "row_factory": dict_row}, open=True)
saver = PostgresSaver(pool)
store = PostgresStore(pool, ttl={"refresh_on_read": True})
builder = StateGraph(State)
builder.add_node("square", lambda number: {"squares": [number * number]})
builder.add_node("review", lambda state: {"verdict": interrupt(sum(state["squares"]))})
builder.add_conditional_edges(START, lambda state: [Send("square", number) for number in range(state["count"])])
builder.add_edge("square", "review")
graph = builder.compile(checkpointer=saver, store=store)


def thread(name):
    return {"configurable": {"thread_id": str(name)}, "metadata": {"owner": f"user{name}"}}


@step("migrate twice")
def _():
    for _ in range(2):
        saver.setup()
        store.setup()


@step("pause and resume several threads")
def _():
    with ThreadPoolExecutor(3) as executor:
        paused = executor.map(lambda count: graph.invoke({"count": count}, thread(count)), [3, 4, 5])
        same([result["__interrupt__"][0].value for result in paused], [5, 14, 30])
    same(graph.invoke(Command(resume="good"), thread(4)), {"count": 4, "squares": [0, 1, 4, 9], "verdict": "good"})


@step("read, fork and delete a history")
def _():
    history = list(graph.get_state_history(thread(4)))
    same([state.metadata["step"] for state in history], [2, 1, 0, -1])
    same(graph.get_state(graph.update_state(history[1].config, {"squares": [100]}, "square")).values["squares"], [0, 1, 4, 9, 100])
    same(len(list(saver.list(None, filter={"source": "input"}))), 3)
    saver.delete_thread("4")
    same(list(graph.get_state_history(thread(4))), [])


@step("store and search memories")
def _():
    for number in range(6):
        store.put(("users", f"user{number % 2}", "notes"), str(number), {"score": number, "topic": "tea"}, ttl=60)
    store.put(("cache",), "old", {}, ttl=0.00001)
    same(store.get(("users", "user1", "notes"), "3").value["score"], 3)
    same(sorted(item.key for item in store.search(("users",), filter={"score": {"$gte": 4}, "topic": "tea"})), ["4", "5"])
    same(store.list_namespaces(prefix=("users",), max_depth=2), [("users", "user0"), ("users", "user1")])
    store.delete(("users", "user0", "notes"), "0")
    same(store.sweep_ttl(), 1)
    same(len(store.search(("users",))), 5)


pool.close()
finish()
