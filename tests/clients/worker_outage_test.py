"""The calls of every kind of worker, while stepd or its database is away."""

import signal
import sys
import time
from datetime import datetime

sys.dont_write_bytecode = True
from every_worker import (EMBEDDED, KINDS, begin_each, finish, require_undisturbed,  # noqa: E402
                          start_workers, submit_each)
from case import case, main, require, require_in, shown, step, wait_for  # noqa: E402
from harness import Scenario, listed_workers, submit  # noqa: E402
from held_calls import reason  # noqa: E402
from postgres import Cluster  # noqa: E402
from raw_worker import RawWorker  # noqa: E402

LEASE = 8
CONFIG = f'worker_lease = "{LEASE}s"\nstop_grace = "4s"\n'
# A long call is then stopped after 8 s, killed after 10 s, and lost after 12 s.
SHORT_OUTAGE = f'{CONFIG}worker_outage = "{LEASE}s"\n'


@case("U12 U15 U16: calls and results outlast two outages of stepd", (), CONFIG)
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        start_workers(test)
        long, cancelled = begin_each(test), begin_each(test, step_type="check.saga")

        for end in daemon.stop, daemon.kill:
            ending, saving = begin_each(test), begin_each(test)
            end()
            for call in ending:
                call.end()
            for call in saving:
                call.send("save", checkpoint=1)
            require_undisturbed(long, LEASE + 1)
            daemon.start()

            require(not any(call.answer()["stopped"] for call in saving), "a save has failed")
            finish(test, ending + saving)

        for call in cancelled:
            daemon.stepctl("job", "cancel", call["job"])
            call.end("await_stop")
            test.next_call(call["job"], phase="compensate").end()
        finish(test, long)
        require(not test.new_calls, test.new_calls)


@case("U15 U16 N4: calls and results outlast the database and a kill before their commit", (),
      CONFIG)
def _(daemon):
    with Cluster(daemon) as cluster:
        host = cluster.add_behind_proxy(lease=9)
        cluster.start()
        with Scenario(host) as test:
            start_workers(test)
            long = begin_each(test)

            for is_killed in False, True:
                ending, saving = begin_each(test), begin_each(test)
                # The host still answers pings for four seconds, but cannot record the results.
                host.proxy.cut(refuse=True)
                for call in ending:
                    call.end()
                for call in saving:
                    call.send("save", checkpoint=1)
                require_undisturbed(long, 2 if is_killed else LEASE + 5)
                if is_killed:
                    host.kill()
                host.proxy.restore()
                if is_killed:
                    host.start()

                require(not any(call.answer()["stopped"] for call in saving), "a save has failed")
                finish(test, ending + saving)
            finish(test, long)


@case("U15 A8: a worker that is cut off ends its calls before they are repeated or undone", (),
      SHORT_OUTAGE)
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        proxy = test.proxy()
        start_workers(test, proxy=proxy)
        # These calls ignore their stop. The scenario fails if one overlaps with its successor.
        cancelled = begin_each(test, step_type="check.saga")
        repeated = begin_each(test, timeout="10s")

        proxy.silence()
        silent_since = time.time()
        test.launch("node", labels=list(KINDS), slots=12)
        for call in cancelled:
            daemon.stepctl("job", "cancel", call["job"])

        until = wait_for("why has a time",
                         lambda: reason(daemon, repeated[0]["job"], "running").get("until"))
        require(LEASE < datetime.fromisoformat(until).timestamp() - silent_since < 2 * LEASE, until)
        finish(test, [test.next_call(call["job"]) for call in repeated], "lost")
        for call in cancelled:
            test.next_call(call["job"], phase="compensate").end()


@case("U15 A8: a killed worker is replaced soon on the socket and by a step's outage over TCP", (),
      f'{CONFIG}worker_outage = "10m"\n')
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        workers = start_workers(test)
        local = begin_each(test)
        workers += start_workers(test, {"remote": "python"}, proxy=test.proxy(), slots=2)
        patient, = begin_each(test, ["remote"])
        hasty = test.next_call(submit(daemon, {"steps": [step(
            "it", "check.plain", runs_on="remote", timeout="10m", outage="1s")]}))

        for worker in workers:
            worker.kill()
        test.launch("node", labels=[*KINDS, "remote"], slots=12)

        finish(test, [test.next_call(call["job"]) for call in (*local, hasty)], "lost")
        until = reason(daemon, patient["job"], "running")["until"]
        require(datetime.fromisoformat(until).timestamp() > time.time() + 300, until)


@case("U14 A8: a stepd worker that is stopped ends its call before the repeat", (), SHORT_OUTAGE)
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        stopped, = start_workers(test, {"plugin": KINDS["plugin"]})
        call, = begin_each(test, ["plugin"])

        stopped.process.send_signal(signal.SIGSTOP)
        test.launch("node", labels=["plugin"])

        finish(test, [test.next_call(call["job"])], "lost")
        require(stopped.exit_code() == -signal.SIGKILL, stopped.output())


@case("U15 A8: a session that returns keeps its long call and does not begin a lost one", (),
      CONFIG)
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        proxy = test.proxy()
        start_workers(test, proxy=proxy)
        long = begin_each(test)

        proxy.silence()
        unsent = submit_each(test, timeout="5s")
        for job in unsent:
            wait_for("the call is lost", lambda: test.outcomes(job))
            daemon.stepctl("job", "cancel", job)
        proxy.cut()
        proxy.restore()

        finish(test, begin_each(test) + long)
        require(not test.new_calls, test.new_calls)


@case("U5 U15: a worker that never exits goes on beside a stuck call", (), SHORT_OUTAGE)
def _(daemon):
    def capacities():
        return [each["capacity"] for each in listed_workers(daemon).values()]

    daemon.start()
    with Scenario(daemon) as test:
        workers = start_workers(test, EMBEDDED, exits=False, stop_limit_ms=200, slots=2)
        stuck = begin_each(test, EMBEDDED, "check.saga")

        for call in stuck:
            daemon.stepctl("job", "cancel", call["job"])
            wait_for("the job asks for attention", lambda: shown(daemon, call["job"])["attention"])
            require_in("restart its worker", reason(daemon, call["job"], "stopping")["message"])
        finish(test, begin_each(test, EMBEDDED))
        require(not test.new_calls, f"an undo has overtaken its call: {test.new_calls}")

        for worker in workers:
            worker.was_frozen = True
            worker.process.send_signal(signal.SIGSTOP)
        wait_for("the sessions end", lambda: not listed_workers(daemon))
        for worker in workers:
            worker.process.send_signal(signal.SIGCONT)

        wait_for("only the free slots are offered", lambda: capacities() == [1] * len(workers))
        for call in stuck:
            test.next_call(call["job"], phase="compensate").end()
            done = test.ends(call["job"], "cancelled", "lost", "succeeded")
            require(not done["attention"], done)
            call.end()
        wait_for("all slots are offered", lambda: capacities() == [2] * len(workers))


@case("U6 U15: a worker without call_leases keeps its lease in a pool with one that has them", (),
      f'{CONFIG}worker_outage = "10m"\n')
def _(daemon):
    daemon.start()
    with Scenario(daemon) as test:
        workers = [RawWorker(daemon.socket, {"check.plain": {}}, name=f"leases-{has_leases}",
                             labels=["raw"], slots=1, keeps_calls=True,
                             call_leases=has_leases).join() for has_leases in (True, False)]
        require(len(daemon.get("/v1/workers")["pools"]) == 1, "the workers are in two pools")
        submit_each(test, ["raw"] * 2)
        leased, unleased = (worker.take("call")["job"] for worker in workers)

        workers[0].send("drain")
        workers[0].sync()
        for worker in workers:
            worker.cut()

        wait_for("the call without a lease is lost", lambda: test.outcomes(unleased) == ["lost"])
        for _ in "the session", "the journal":
            until = wait_for("why has a time", lambda: reason(daemon, leased, "running")["until"])
            require(datetime.fromisoformat(until).timestamp() > time.time() + 400, until)
            daemon.stop()
            daemon.start()
        require("while calls were running" not in daemon.log.read_text("utf-8"),
                "the dead worker has held up the stop")


if __name__ == "__main__":
    sys.exit(main())
