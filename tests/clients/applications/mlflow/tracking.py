"""Logs runs from three threads, and reads them back through MLflow's client."""

from concurrent.futures import ThreadPoolExecutor

import mlflow
from mlflow.entities import Metric, Param

from steps import finish, same, step

client = mlflow.MlflowClient()
experiment = mlflow.set_experiment("churn").experiment_id


def train(depth):
    run = client.create_run(experiment, run_name=f"depth-{depth}", tags={"team": "ab"[depth % 2]}).info.run_id
    client.log_batch(run, params=[Param("depth", str(depth))], metrics=[Metric("noise", float("nan"), 1, 0)])
    for epoch in range(5):
        client.log_metric(run, "accuracy", depth * 10 + epoch, step=epoch)
    client.set_terminated(run)


def search(condition="", order="metrics.accuracy DESC"):
    return client.search_runs([experiment], condition, order_by=[order])


@step("log and search runs")
def _():
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(train, range(6)))
    same([run.info.run_name for run in search("metrics.accuracy > 20 AND tags.team = 'a'")], ["depth-4", "depth-2"])
    same([run.data.params["depth"] for run in search("attributes.run_name ILIKE 'DEPTH%'", "params.depth")], list("012345"))
    same([metric.value for metric in client.get_metric_history(search()[0].info.run_id, "accuracy")], [50, 51, 52, 53, 54])


@step("register models")
def _():
    client.create_registered_model("churn", tags={"owner": "ann"})
    for run in search()[:2]:
        client.create_model_version("churn", f"runs:/{run.info.run_id}/model", run.info.run_id)
    client.set_registered_model_alias("churn", "best", "1")
    client.rename_registered_model("churn", "retention")
    same(client.get_model_version_by_alias("retention", "best").run_id, search()[0].info.run_id)
    same([model.name for model in client.search_registered_models("tags.owner = 'ann'")], ["retention"])
    same(len(client.search_model_versions("name = 'retention'")), 2)


@step("record and search traces")
def _():
    for question in ["tea", "cup"]:
        with mlflow.start_span("answer") as span:
            span.set_inputs({"question": question})
            mlflow.update_current_trace(tags={"topic": question})
    traces = client.search_traces(locations=[experiment], filter_string="tags.topic = 'tea'")
    same([trace.data.spans[0].inputs for trace in traces], [{"question": "tea"}])


@step("delete a run")
def _():
    client.delete_run(search()[-1].info.run_id)
    same(len(search()), 5)


finish()
