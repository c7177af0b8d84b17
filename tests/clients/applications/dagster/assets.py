"""Materializes assets, and reads their history back."""

from concurrent.futures import ProcessPoolExecutor

import dagster as dg

from steps import finish, same, step

instance = dg.DagsterInstance.get()
shops = dg.DynamicPartitionsDefinition(name="shops")


@dg.asset(partitions_def=shops)
def sales(context):
    context.add_output_metadata({"letters": len(context.partition_key)})
    return len(context.partition_key)


@dg.asset
def total(sales):
    return sum(sales.values())


@dg.asset_check(asset=total)
def is_positive(total):
    return dg.AssetCheckResult(passed=total > 0)


def materialize(shop):
    return dg.materialize([sales], instance=instance, partition_key=shop, tags={"team": "north"}).success


@step("materialize partitions in parallel")
def _():
    instance.add_dynamic_partitions("shops", ["oslo", "paris", "london"])
    with ProcessPoolExecutor(3) as pool:
        same(list(pool.map(materialize, instance.get_dynamic_partitions("shops"))), [True] * 3)
    same(dg.materialize([sales, total, is_positive], selection=[total], instance=instance).output_for_node("total"), 15)


@step("read runs and events")
def _():
    runs = instance.get_runs(dg.RunsFilter(tags={"team": "north"}, statuses=[dg.DagsterRunStatus.SUCCESS]))
    same(len(runs), 3)
    same(instance.get_run_stats(runs[0].run_id).materializations, 1)
    same([stats.step_key for stats in instance.get_run_step_stats(runs[0].run_id)], ["sales"])
    same(instance.get_materialized_partitions(sales.key), {"oslo", "paris", "london"})
    same(len(instance.fetch_materializations(sales.key, limit=2).records), 2)
    same(instance.get_latest_asset_check_evaluation_record(is_positive.check_key).status.value, "SUCCEEDED")
    same(sorted(key.to_user_string() for key in instance.get_asset_keys()), ["sales", "total"])


@step("claim slots of a pool")
def _():
    storage = instance.event_log_storage
    run = instance.get_runs(limit=1)[0].run_id
    storage.set_concurrency_slots("warehouse", 2)
    same([storage.claim_concurrency_slot("warehouse", run, name).is_claimed for name in "abc"], [True, True, False])
    storage.free_concurrency_slot_for_step(run, "a")
    same(storage.claim_concurrency_slot("warehouse", run, "c").is_claimed, True)


@step("wipe an asset and delete a run")
def _():
    instance.wipe_assets([sales.key])
    same(instance.get_asset_keys(), [total.key])
    instance.delete_run(instance.get_runs(limit=1)[0].run_id)
    same(instance.get_runs_count(), 3)


finish()
