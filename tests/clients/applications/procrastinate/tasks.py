"""The workers' tasks. As a program, it defers the jobs."""

import procrastinate

app = procrastinate.App(connector=procrastinate.PsycopgConnector())


@app.task(name="record")
async def record(number):
    await app.connector.execute_query_async("INSERT INTO results (number) VALUES (%(number)s)", number=number)


@app.task(name="fail", queue="failing", retry=2)
async def fail():
    raise ValueError("this task always fails")


if __name__ == "__main__":
    with app.open():
        record.batch_defer(*({"number": number} for number in range(20)))
        for number in range(20, 40):
            record.configure(priority=number % 3).defer(number=number)
        for number in range(100, 105):
            record.configure(lock="in order").defer(number=number)
        fail.defer()
        app.job_manager.cancel_job_by_id(record.configure(schedule_in={"hours": 1}, queueing_lock="later").defer(number=99))
