"""Runs flows against the server, and checks what it recorded."""

import os
import time
from datetime import UTC, datetime, timedelta

import httpx
from prefect import flow, get_run_logger, task
from prefect.artifacts import create_markdown_artifact
from prefect.blocks.system import Secret
from prefect.concurrency.sync import concurrency
from prefect.runtime import task_run
from prefect.variables import Variable

from steps import finish, same, step

client = httpx.Client(base_url=os.environ["PREFECT_API_URL"], timeout=60)


def post(path, **body):
    return client.post(path, json=body).raise_for_status().json()


def eventually(read, wanted):
    """The server's background services write these results."""
    deadline = time.monotonic() + 60
    while read() != wanted and time.monotonic() < deadline:
        time.sleep(1)
    same(read(), wanted)


@task(retries=1, tags=["math"])
def square(number):
    if number == 2 and task_run.run_count == 1:
        raise ValueError("the first attempt fails")
    with concurrency("cores"):
        return number * number


@flow
def total(count):
    result = sum(square.map(range(count)).result())
    get_run_logger().info("the total is %s", result)
    create_markdown_artifact(f"Total: {result}", key="total")
    return result


@step("run a flow with parallel tasks")
def _():
    post("/v2/concurrency_limits/", name="cores", limit=6)
    same([total(6), total(3)], [55, 5])
    eventually(lambda: post("/task_runs/count", task_runs={"tags": {"all_": ["math"]}, "state": {"type": {"any_": ["COMPLETED"]}}}), 9)
    same([artifact["data"] for artifact in post("/artifacts/latest/filter")], ["Total: 5"])
    eventually(lambda: any(log["message"] == "the total is 55" for log in post("/logs/filter")), True)


@step("read what the dashboard shows")
def _():
    start = datetime.now(UTC) - timedelta(hours=1)
    end = start + timedelta(hours=2)
    history = post("/flow_runs/history", history_start=start.isoformat(), history_end=end.isoformat(), history_interval_seconds=3600)
    same(sum(state["count_runs"] for interval in history for state in interval["states"]), 2)
    run = post("/flow_runs/filter", sort="START_TIME_ASC")[0]["id"]
    same(len(client.get(f"/flow_runs/{run}/graph-v2").raise_for_status().json()["nodes"]), 6)
    eventually(lambda: post("/events/filter", filter={"event": {"prefix": ["prefect.flow-run.Completed"]}})["total"], 2)
    counts = post("/events/count-by/day", filter={"event": {"name": ["prefect.flow-run.Completed"]}})
    same(sum(day["count"] for day in counts), 2)


@step("store blocks and variables")
def _():
    Secret(value="tea").save("recipe")
    Variable.set("limits", {"cups": 3})
    same([Secret.load("recipe").get(), Variable.get("limits")], ["tea", {"cups": 3}])


@step("schedule a deployment")
def _():
    post("/work_pools/", name="local", type="process")
    flow_id = post("/flows/", name="total")["id"]
    deployment = post("/deployments/", name="hourly", flow_id=flow_id, work_pool_name="local", schedules=[{"schedule": {"interval": 3600}}])
    post(f"/deployments/{deployment['id']}/create_flow_run", name="now", state={"type": "SCHEDULED"})
    due = post("/work_pools/local/get_scheduled_flow_runs", scheduled_before=datetime.now(UTC).isoformat())
    same([entry["flow_run"]["name"] for entry in due], ["now"])
    client.delete(f"/flows/{flow_id}").raise_for_status()
    same(post("/flow_runs/count"), 0)


finish()
