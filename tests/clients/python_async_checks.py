"""An asyncio application for python_async_test.py. Its argument names the checks to run."""

import asyncio
import contextlib
import contextvars
import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from unittest.mock import patch

import asyncpg
import psycopg
import sqlalchemy
import stepd
import uvicorn
from sqlalchemy.ext.asyncio import AsyncSession, async_scoped_session, create_async_engine
from stepd.steps import Steps

client = stepd.AsyncClient()
request_id = contextvars.ContextVar("request_id")


@contextlib.contextmanager
def raises(kind, code=None):
    try:
        yield
    except kind as error:
        assert code is None or error.code == code, error
    else:
        raise AssertionError(f"no {kind.__name__}")


async def until(fact):
    while not (found := await fact()):
        await asyncio.sleep(0.02)
    return found


def job_of(key):
    return {"key": key, "name": key, "steps": [{"id": "it", "step": "demo.noop"}],
            "output": stepd.ref("/steps/transaction/output"), "transaction": {"check_after": "1h"}}


async def end_of(name):
    job = await anext(client.search(name=name))
    return (await client.wait(job["id"], timeout=60)).state


async def run(db, sql):
    is_alchemy = type(db).__module__.startswith("sqlalchemy")
    await db.execute(sqlalchemy.text(sql) if is_alchemy else sql)


async def check_transaction(name, source):
    task, started = asyncio.current_task(), asyncio.Event()

    async def insert(db):
        assert asyncio.current_task() is task and request_id.get() == name
        await run(db, f"INSERT INTO orders VALUES ('{name}')")
        return {"id": 2**60}

    async def fail(db):
        await run(db, "INSERT INTO orders VALUES ('lost')")
        raise KeyError(name)

    async def hang(db):
        await run(db, "INSERT INTO orders VALUES ('lost')")
        started.set()
        await asyncio.Future()

    async def commit_and_fail(db):
        await (db.commit() if hasattr(db, "commit") else run(db, "COMMIT"))
        raise KeyError(name)

    async def cancel_soon():
        await started.wait()
        task.cancel()

    request_id.set(name)
    for function in fail, commit_and_fail:
        with raises(KeyError):
            await client.transaction(source, "shop", job_of(name), function)
        assert await end_of(name) == "discarded"
    canceller = asyncio.create_task(cancel_soon())
    with raises(asyncio.CancelledError):
        await client.transaction(source, "shop", job_of(name), hang)
    task.uncancel()
    await canceller
    assert await end_of(name) == "discarded"
    with raises(stepd.Refused):
        await client.transaction(source, "unknown", job_of(name), insert)
    first, second = [await client.transaction(source, "shop", job_of(name), insert) for _ in "12"]
    assert (first.repeated, second.repeated, second.job) == (False, True, first.job)
    assert (await client.wait(first.job)).output == {"id": 2**60}


async def check_own_transaction(name, db, begin):
    for end in ("succeeded", "discarded"):
        start = await client.prepare("shop", job_of(f"{name} {end}"))
        with contextlib.suppress(KeyError):
            async with begin():
                await start.write_row(db)
                await start.write_output(db, end)
                await stepd.AsyncOutbox(db).publish(f"shop.{end}", correlation=name)
                if end == "discarded":
                    raise KeyError(name)
        assert await start.submit() == (end == "succeeded")
        assert (await client.wait(start.id)).state == end
    with raises(stepd.RowTaken):
        async with begin():
            await start.write_row(db)


async def check_pool_is_free(pool):
    """The pool has one connection, so a query during a request to stepd proves that it is free."""
    call = client._streams.call

    async def after_query(*arguments, **options):
        await pool.execute("SELECT 1")
        return await call(*arguments, **options)

    client._streams.call = after_query
    await client.transaction(pool, "shop", job_of("free"), lambda db: db.fetchval("SELECT 1"))
    del client._streams.call
    with raises(stepd.DatabaseFailed, "no_transaction"):
        await stepd.AsyncOutbox(pool).publish("shop.discarded")


async def transactions():
    url = os.environ["DATABASE_URL"]
    plain, pool = await asyncpg.connect(url), await asyncpg.create_pool(url, min_size=1, max_size=1)
    engine = create_async_engine("postgresql+asyncpg://", connect_args={"dsn": url})
    sources = {"asyncpg": plain, "psycopg": await psycopg.AsyncConnection.connect(url),
               "autocommit": await psycopg.AsyncConnection.connect(url, autocommit=True),
               "session": AsyncSession(engine), "connection": await engine.connect()}
    scoped = async_scoped_session(lambda: AsyncSession(engine), asyncio.current_task)
    for name, source in (sources | {"pool": pool, "scoped": scoped}).items():
        await check_transaction(name, source)
    for name, db in sources.items():
        await check_own_transaction(name, db, getattr(db, "begin", None) or db.transaction)

    async def run_sql(sql):
        return int((await plain.execute(sql)).split()[-1])

    await check_own_transaction("function", run_sql, plain.transaction)
    await check_pool_is_free(pool)
    for db in plain, sources["autocommit"]:
        with raises(stepd.DatabaseFailed, "no_transaction"):
            await stepd.AsyncOutbox(db).publish("shop.discarded")
    for wrong in plain, run_sql:
        with raises(stepd.Refused, "unsupported_connection"):
            stepd.Outbox(wrong)
    with raises(stepd.Refused, "unsupported_connection"):
        stepd.AsyncOutbox(engine)

    async def published():
        found = (await client.request("GET", "/v1/messages?type=shop.succeeded"))["messages"]
        return {each["correlation"] for each in found} == {*sources, "function"}

    await until(published)
    assert not (await client.request("GET", "/v1/messages?type=shop.discarded"))["messages"]
    carts = [row["cart"] for row in await plain.fetch("SELECT cart FROM orders")]
    assert sorted(carts) == sorted([*sources, "pool", "scoped"]), carts


def waiting_job(key):
    return {"name": "waiter", "steps": [{"id": "it", "step": "wait.event", "args": {"key": key}}]}


async def check_waiters():
    threads = threading.active_count()
    jobs = [await client.submit(waiting_job(f"go/{number}")) for number in range(40)]
    waiters = [asyncio.create_task(client.wait(job.id)) for job in jobs]
    with raises(stepd.WaitTimeout):
        await client.wait(jobs[0].id, timeout=0.2)
    assert threading.active_count() == threads
    for number in range(len(jobs)):
        await client.send_event(f"go/{number}", "x" * 100_000 * (number == 0))
    assert all(job.succeeded for job in await asyncio.gather(*waiters))
    assert len([job async for job in client.search(name="waiter")]) == len(jobs)
    kinds = [update.kind async for update in client.follow(jobs[0].id)]
    assert kinds[0] == "journal" and kinds[-1] == "settled", kinds
    assert (await client.wait(jobs[1].id, timeout=0)).succeeded
    await client.delete(jobs[0].id)
    with raises(stepd.NotFound):
        await client.job(jobs[0].id)


async def check_lost_response():
    """A proxy drops the first response, after stepd has stored the job."""
    connections = []

    async def forward(reader, writer):
        connections.append(writer)
        answers, requests = await asyncio.open_unix_connection(os.environ["SOCKET"])
        requests.write(await reader.read(65536))
        answer = await answers.read(65536)
        if len(connections) > 1:
            writer.write(answer)
        writer.close()
        requests.close()

    async with await asyncio.start_unix_server(forward, "proxy.sock"):
        async with stepd.AsyncClient(f"unix:{os.getcwd()}/proxy.sock") as behind:
            assert (await behind.submit(waiting_job("never"))).existing
            connections.clear()
            with raises(stepd.Unsure):
                await behind.request("POST", "/v1/events", {"key": "other"})
    with raises(stepd.Unreachable, "unreachable"):
        await stepd.AsyncClient(f"unix:{os.getcwd()}/absent.sock", timeout=0.1).job("1")


async def check_steps_have_own_threads():
    steps = Steps(token=False)

    @steps.step("shop.total")
    def total(prices: list[int]) -> int:
        return sum(prices)

    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
    server = uvicorn.Server(uvicorn.Config(steps.asgi, port=int(os.environ["STEPS_PORT"]),
                                           lifespan="off", log_level="error"))
    serving = asyncio.create_task(server.serve())
    await until(lambda: asyncio.sleep(0, server.started))
    job = {"steps": [{"id": "it", "step": "shop.total", "args": {"prices": [1, 2]}}]}
    assert (await asyncio.to_thread(stepd.Client().run, job, timeout=60)).output == 3
    server.should_exit = True
    await serving


async def check_idle_connections():
    """A NAT has forgotten each connection that has been idle for a minute."""
    async def answer_once(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
        await reader.read()
        writer.close()

    address = f"unix:{os.getcwd()}/nat.sock"
    async with (await asyncio.start_unix_server(answer_once, "nat.sock"),
                stepd.AsyncClient(address, timeout=20) as own):
        with stepd.Client(address, timeout=20) as blocking:
            for minutes in 0, 1:
                later = SimpleNamespace(monotonic=lambda by=60 * minutes: time.monotonic() + by)
                with (patch("stepd._transport.time", later),
                      patch("stepd._async_transport.time", later)):
                    await own.request("GET", "/v1/status")
                    await asyncio.to_thread(blocking.request, "GET", "/v1/status")


async def requests():
    await check_waiters()
    await check_idle_connections()
    await check_lost_response()
    async with stepd.AsyncClient(os.environ["PORT_SERVER"], token=os.environ["TOKEN"]) as remote:
        job = await remote.submit(waiting_job("never"))
        await remote.cancel(job.id, reason="test")
        assert (await remote.wait(job.id)).state == "cancelled"
        with raises(stepd.Refused):
            await remote.run({"steps": "none"})
    with raises(stepd.NotAllowed):
        await stepd.AsyncClient(os.environ["PORT_SERVER"], token="wrong").job(job.id)
    await check_steps_have_own_threads()


asyncio.run({"transactions": transactions, "requests": requests}[sys.argv[1]]())
