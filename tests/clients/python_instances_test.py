"""Instances in the Python package: the test kit, the types and both clients.

instance_classes_test.py has what all languages share.
"""

import sys

sys.dont_write_bytecode = True
from applications import HERE  # noqa: E402
from case import case, main  # noqa: E402
from python_projects import Project  # noqa: E402

CLIENTS = """
    import asyncio
    import stepd
    from python_flow_kit_checks import raises
    from python_instance_shop import Wallet, transfer, worker

    async def use(client):
        sent = await client.send(Wallet.top_up.options(id="once"), "ada", 5)
        assert sent["repeated"] and await client.reply(sent, wait=60) == 5
        assert (await client.call(Wallet.buy, "ada", id=7)).order == 7
        assert (await client.instance(Wallet, "ada")).balance == 4

    with worker, stepd.Client() as client:
        worker.wait_connected(60)
        assert client.call(Wallet.top_up.options(id="once", wait=60), "ada", cents=5) == 5
        asyncio.run(use(stepd.AsyncClient()))
        with raises(stepd.RequestRefused, "ada cannot pay"):
            client.call("shop.wallet", "ada", "top_up", {"cents": -9}, wait=60)
        with raises(stepd.RequestRefused, "delay is only for flow.send in a method"):
            client.send(Wallet.close.options(delay=1), "ada")
        assert client.run(transfer.job(3), timeout=60).output == "9.90"
        assert client.instance(Wallet, "bob").receipts[0].order == 1
        assert client.reply(client.send(Wallet.close, "ada"), wait=60).balance == 1
        with raises(stepd.NotFound):
            client.instance(Wallet, "ada")

    with stepd.Client() as client:
        sent = client.send(Wallet.close, "bob")
        with raises(stepd.WaitTimeout, "stepctl job why " + sent["job"]):
            client.reply(sent, wait=0.01)
"""


@case("I10 I11 I12 I13 I15: the Python kit runs the requests of a class", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_instance_class_checks.py")


@case("I18 I19 I20 I21 I23: a Python loop keeps its answers over deploys and hand-overs", ())
def _(daemon):
    with Project(daemon) as project:
        project.shell(f"python3 {HERE}/python_instance_loop_checks.py")


@case("I10 I13: both Python clients send typed requests and read typed states", ("wait",))
def _(daemon):
    daemon.start()
    with Project(daemon) as project:
        project.environment["PYTHONPATH"] += f":{HERE}"
        project.python(CLIENTS)


if __name__ == "__main__":
    sys.exit(main())
