#!/usr/bin/env python3
"""What `stepd worker` does beyond the scenarios of tests/workers."""

import shutil
import sys
from pathlib import Path

from case import (Daemon, case, children_of, lives, main, require, require_in, step, submit,
                  wait_for, wait_for_state)

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "workers"))
from harness import PLUGIN, Scenario, Worker, offers  # noqa: E402

Scenario.command = PLUGIN


def deploy(daemon: Daemon, worker: Worker, source: str, name: str) -> None:
    shutil.copy(daemon.build / f"tests/{source}.so", daemon.place / "copy")
    (daemon.place / "copy").rename(daemon.place / worker.name / f"plugins/{name}.so")


@case("U14: a call that needs the daemon parks and names the feature", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Scenario(daemon) as test:
        worker = test.worker()
        for command, feature in dict(output_of="output_of", event="events",
                                     named_wait="named waits", child="child jobs",
                                     save_bytes="a checkpoint that is not JSON").items():
            job, call = test.begin("saga")
            call.ask(command)
            call.end("raise", outcome="failed", code="no", message="no", details={})

            test.ends(job, "parked", "bad_answer")
            why = " ".join(daemon.stepctl("job", "why", job).stdout.split())
            require_in([f"check.saga uses {feature},", "move its plugin to the daemon"], why)
        wait_for("the worker logs it", lambda: "check.saga uses output_of" in worker.output())
        require(worker.output().count("step not served") == 1, worker.output())

        daemon.stepctl("job", "retry", job, "it")
        test.next_call(job, phase="execute").end()
        wait_for_state(daemon, job, "succeeded")


@case("J8: the build that was withdrawn from the daemon does not undo a worker's step", ())
def _(daemon: Daemon) -> None:
    def why() -> str:
        return " ".join(daemon.stepctl("job", "why", job).stdout.split())

    file = Path(shutil.copy(daemon.build / "tests/check_plugin_2.so", daemon.place / "plugins"))
    daemon.start()
    # This job keeps the withdrawn build in the daemon.
    submit(daemon, {"steps": [step("never", "absent.step"), step("it", "check.saga")]})
    file.unlink()
    wait_for("it is withdrawn", lambda: "withdrawn" in daemon.stepctl("plugin", "list").stdout)
    with Scenario(daemon) as test:
        worker = test.worker()
        job = submit(daemon, {"steps": [step("it", "check.saga"), step("never", "absent.step")]})
        test.next_call(job, phase="execute").end()
        wait_for("the step has succeeded", lambda: test.outcomes(job) == ["succeeded"])
        daemon.stepctl("worker", "drain", worker.name, "--wait")

        daemon.stepctl("job", "cancel", job)

        wait_for("the undo waits", lambda: "worker" in why() or len(test.outcomes(job)) > 1)
        require(test.outcomes(job) == ["succeeded"], f"the daemon has run the undo: {why()}")
        daemon.stepctl("worker", "resume", worker.name)
        test.next_call(job, phase="compensate").end("raise", outcome="retry", code="busy",
                                                    message="later", details={})
        wait_for("why names the compensation", lambda: "compensation attempt 1 failed" in why())
        test.next_call(job, phase="compensate").end()
        test.ends(job, "cancelled", "succeeded", "retry", "succeeded")


@case("U14: a worker deploys a plugin beside running calls and reports a crash with its trace", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Scenario(daemon) as test:
        worker = test.worker()
        first = submit(daemon, {"steps": [step("it", "check.plain")]})
        old = test.next_call(first, build=1, deadline=0)

        deploy(daemon, worker, "check_plugin_2", "check")
        wait_for("the new build is offered", lambda: offers(daemon, "coupon"))
        second = test.submit(attempts=2)
        test.next_call(second, build=2).end("crash")
        test.next_call(second, build=2, outcome_unknown=True).end()
        require(not old.is_asked_to_stop(), "the deploy has stopped a call")
        old.end()

        test.ends(first, "succeeded", "succeeded")
        test.ends(second, "succeeded", "crashed", "succeeded")
        require_in(["signal 6", "backtrace", "directed"], str(test.ended_calls(second)[0]))
        wait_for("the old build has left", lambda: len(daemon.get("/v1/workers")["workers"]) == 1)


@case("U14: the old and the new build of a plugin share the worker's slots", ())
def _(daemon: Daemon) -> None:
    def capacities() -> list[int]:
        return [each["capacity"] for each in daemon.get("/v1/workers")["workers"]
                if each["state"] != "draining"]

    daemon.start()
    with Scenario(daemon) as test:
        worker = test.worker(slots=2)
        old = [test.begin()[1] for _ in range(2)]
        waiting = [test.submit() for _ in range(2)]

        deploy(daemon, worker, "check_plugin_2", "check")

        for free, call in enumerate(old):
            wait_for(f"the new build offers {free} slots", lambda free=free: capacities() == [free])
            require(not test.new_calls, f"{test.new_calls} began beside two running calls")
            call.end()
            test.next_call(build=2)
        for call in test.calls[2:]:
            call.end()
        for job in waiting:
            test.ends(job, "succeeded", "succeeded")


@case("U14: a worker follows a shared folder, and keeps its build while that is incomplete", ())
def _(daemon: Daemon) -> None:
    def runs_build(number: int) -> None:
        job, call = test.begin()
        require(call["build"] == number, call.fields)
        call.end()
        test.ends(job, "succeeded", "succeeded")

    daemon.start()
    with Scenario(daemon) as test:
        worker = test.worker()
        share = daemon.place / worker.name / "plugins"
        # A write through another name sends no inotify event, like one by another machine.
        remote = daemon.place / "on-the-server"
        remote.hardlink_to(share / "check.so")
        new = (daemon.build / "tests/check_plugin_2.so").read_bytes()

        remote.write_bytes(new[:len(new) // 2])
        wait_for("the half is refused", lambda: "get the complete file" in worker.output())
        runs_build(1)
        remote.write_bytes(new)
        wait_for("the new build is offered", lambda: offers(daemon, "coupon"))
        runs_build(2)

        unmounted = share.rename(daemon.place / "unmounted")
        share.mkdir()
        wait_for("the empty mount point is reported", lambda: "mount it again" in worker.output())
        runs_build(2)
        unmounted.rename(share)
        shutil.copy(daemon.build / "tests/check_plugin_1.so", remote)
        wait_for("the first build is back", lambda: not offers(daemon, "coupon"))
        runs_build(1)

        (share / "check.so").unlink()
        wait_for("the plugin is withdrawn", lambda: not daemon.get("/v1/workers")["workers"])


@case("U14: worker wait names those that serve a build, refuse it or lag", ())
def _(daemon: Daemon) -> None:
    def wait(file: Path, timeout: str) -> tuple[int, str]:
        answer = daemon.stepctl("worker", "wait", file, "--timeout", timeout, check=False)
        return answer.returncode, " ".join(answer.stderr.split())

    daemon.start()
    with Scenario(daemon) as test:
        one, two = test.worker(), test.worker()
        file = daemon.place / one.name / "plugins/check.so"
        deploy(daemon, one, "check_plugin_2", "check")
        wait_for("the new build is offered", lambda: offers(daemon, "coupon"))
        code, said = wait(file, "100ms")
        require(code == 1, said)
        require_in([f"is served by {one.name}", f"worker {two.name} lags"], said)

        deploy(daemon, two, "check_plugin_2", "check")
        require(wait(file, "1m")[0] == 0, "the workers do not serve the build")

        half = file.read_bytes()[:5000]
        for worker in (one, two):
            (daemon.place / worker.name / "plugins/check.so").write_bytes(half)
        code, said = wait(file, "1m")
        require(code == 1, said)
        require_in([f"worker {each.name} refuses check.so" for each in (one, two)], said)
        require_in("refuses check.so", daemon.stepctl("worker", "list").stderr)
        require_in("refuses check.so", daemon.stepctl("status").stdout)
        test.run_a_job()


@case("U14: a killed worker leaves no program running", ())
def _(daemon: Daemon) -> None:
    def programs(process: int) -> list[int]:
        if Path(f"/proc/{process}/comm").read_bytes() == b"sleep\n":
            return [process]
        return [each for child in children_of(process) for each in programs(child)]

    daemon.start()
    with Scenario(daemon) as test:
        worker = test.worker()
        test.begin()[1].send("run_program")
        program, = wait_for("the program runs", lambda: programs(worker.process.pid))

        worker.kill()

        wait_for("the program has ended", lambda: not lives(program))


@case("U13 U14: a function on a worker sends its operations to labels", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Scenario(daemon) as test:
        for label in ("east", "west"):
            worker = test.worker(labels=[label])
            deploy(daemon, worker, "routing", "routing")
        wait_for("the function is offered",
                 lambda: daemon.ask("GET", "/v1/step-types/routing.tour")[0] == 200)
        tour = {"labels": ["west", "east", "east", "west"]}

        job = submit(daemon, {"steps": [step("it", "routing.tour", tour, runs_on="east")]})

        done = wait_for_state(daemon, job, "succeeded")
        require(done["output"] == tour, done)
        require_in("routing.listener subscribes to messages", worker.output())


@case("C8 U14: an undo does not overtake a request of a worker's plugin", ())
def _(daemon: Daemon) -> None:
    daemon.start()
    with Scenario(daemon) as test:
        test.worker(build="2")
        job, call = test.begin("request")

        daemon.stepctl("job", "cancel", job)
        require(not call.ask("save", checkpoint=1)["stopped"], "the cancel has stopped the call")
        require(daemon.stop() == 0, "stepd did not end in order")
        daemon.start()
        require(not call.ask("save", checkpoint=2)["stopped"], "the restart has stopped the call")
        call.end("raise", outcome="effect_unknown", code="no_answer", message="none", details={})

        wait_for("the undo waits", lambda: "a request got no answer" in " ".join(
            daemon.stepctl("job", "why", job).stdout.split()))
        require(not test.new_calls, test.new_calls)


@case("U14: SIGTERM ends a worker whose plugin is still loading", ())
def _(daemon: Daemon) -> None:
    state = daemon.place / "worker"
    (state / "plugins").mkdir(parents=True)
    shutil.copy(daemon.build / "tests/manual/reviews.so", state / "plugins")
    (state / "slow.toml").write_text(
        '[plugin.reviews]\nload_time = "5m"\n[process.reviews]\nstart_limit = "10m"\n')
    with Scenario(daemon) as test:
        worker = test.launch(
            f"{daemon.build}/bin/stepd worker --state-dir {state} --config {state}/slow.toml")
        wait_for("the plugin is being loaded", (state / "modules").exists)

        worker.process.terminate()

        require(worker.exit_code() == 0, worker.output())


@case("U14: a worker says what is wrong with its options", ())
def _(daemon: Daemon) -> None:
    (daemon.place / "in.toml").write_text('in_process = ["check"]')
    with Scenario(daemon) as test:
        for flags, says in ((f"--token-file {daemon.place}/none", "stepctl token add"),
                            ("--grace soon", "such as 5m"),
                            (f"--config {daemon.place}/in.toml", "remove in_process"),
                            (f"--plugins {daemon.place}/none", f"{daemon.place}/none")):
            worker = test.launch(
                f"{daemon.build}/bin/stepd worker --state-dir {daemon.place}/worker {flags}")
            require(worker.exit_code() != 0, worker.output())
            require_in(says, worker.output())


if __name__ == "__main__":
    sys.exit(main())
