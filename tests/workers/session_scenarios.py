"""What a worker does when its connection, its process, its token or the daemon fails."""

import os
import signal

from harness import listed_workers, scenario
from case import listen_on_port, require, require_in, wait_for, wait_for_state, wait_for_step
from credential_files import TokenFile
from tls_test import TLS, make_pair, show


@scenario("U6: a cut connection loses and repeats no message in either direction", lease=60)
def _(test):
    proxy = test.proxy()
    test.worker(proxy=proxy)
    long_job, long_call = test.begin()

    for requests, answers in ((True, True), (True, False), (False, True)):
        finished, finishing = test.begin()
        cancelled, stopping = test.begin("saga")
        proxy.silence(requests, answers)
        finishing.ask("log", message=f"once in {finished}")
        finishing.end()
        new = test.submit()
        wait_for_step(test.daemon, new, "it", "running")
        test.daemon.stepctl("job", "cancel", cancelled)
        proxy.cut()
        proxy.restore()

        test.next_call(new).end()
        stopping.end("await_stop")
        test.next_call(cancelled, phase="compensate").end()
        test.ends(new, "succeeded", "succeeded")
        test.ends(finished, "succeeded", "succeeded")
        test.ends(cancelled, "cancelled", "cancelled", "succeeded")
        times = wait_for("the line is logged", lambda: test.daemon.log.read_text("utf-8").count(
            f"once in {finished}"))
        require(times == 1, f"a line was logged {times} times")

    require(not long_call.is_asked_to_stop(), "a cut connection has stopped a call")
    long_call.end()
    test.ends(long_job, "succeeded", "succeeded")


@scenario("U6: calls end before the lease on a silent link but not on a blocked worker", lease=12)
def _(test):
    proxy = test.proxy()
    obedient = test.worker(proxy=proxy, slots=1)
    first, call = test.begin()
    call.ask("save", checkpoint="page 7")
    call.send("await_stop")
    stubborn = test.worker(proxy=proxy, slots=1)
    second, _ = test.begin()
    blocked = test.worker(slots=1)
    third, blocking = test.begin()
    spare = test.worker()

    os.mkfifo(pipe := test.daemon.place / "pipe")
    blocking.send("block", pipe=str(pipe))
    proxy.silence()

    test.next_call(first, worker=spare.name, checkpoint="page 7", outcome_unknown=True).end()
    test.next_call(second, worker=spare.name).end()
    require(stubborn.exit_code() != 0, "the worker's exit status does not ask for a restart")
    require_in("lease", stubborn.output())
    os.close(os.open(pipe, os.O_WRONLY | os.O_NONBLOCK))
    require(not blocking.answer()["stopped"], "the blocked worker has lost its lease")
    blocking.end()
    test.ends(first, "succeeded", "lost", "succeeded")
    test.ends(second, "succeeded", "lost", "succeeded")
    test.ends(third, "succeeded", "succeeded")

    for worker in (blocked, spare):
        worker.process.terminate()
        require(worker.exit_code() == 0, worker.output())
    proxy.restore()
    test.next_call(test.submit(), worker=obedient.name).end()


@scenario("U6: calls of a killed or frozen worker move on and do not begin after a thaw", lease=4)
def _(test):
    killed = test.worker(slots=1)
    first, call = test.begin()
    call.ask("save", checkpoint=[1, 2])
    frozen = test.worker(slots=1)

    killed.kill()
    frozen.process.send_signal(signal.SIGSTOP)
    second = test.submit()
    wait_for_step(test.daemon, second, "it", "running")
    spare = test.worker(slots=2)
    calls = [test.next_call(first, worker=spare.name, checkpoint=[1, 2], outcome_unknown=True),
             test.next_call(second, worker=spare.name)]
    frozen.process.send_signal(signal.SIGCONT)

    test.next_call(test.submit(), worker=frozen.name).end()
    for call in calls:
        call.end()
        test.ends(call["job"], "succeeded", "lost", "succeeded")


@scenario("U6: a call that kills its worker parks alone", lease=2)
def _(test):
    def supervise():
        if not workers[-1].runs():
            workers.append(test.launch(test.command))
        while test.new_calls:
            test.next_call()
        running = {call["job"]: call for call in test.calls if call.runs()}
        of_killer, of_victim = test.outcomes(killer), test.outcomes(victim)
        is_suspected = min(of_killer.count("lost"), of_victim.count("lost")) >= 3
        if test.is_supervised and is_suspected and "succeeded" not in of_victim:
            if victim in running:  # Each suspect has a process of its own.
                running[victim].end()
            return False
        require(len(running) < 2 or not is_suspected, "two suspected calls run side by side")
        if killer in running and (is_suspected or victim in running):
            workers[-1].kill()
        elif victim in running and is_suspected:
            running[victim].end()
        return of_killer.count("lost") >= 10 and "succeeded" in of_victim

    workers = [test.worker()]
    killer, victim = test.submit(), test.submit()
    wait_for("the two calls are separated", supervise, patience=150, interval=0.2)

    test.ends(killer, "parked", *["lost"] * 10)
    wait_for_state(test.daemon, victim, "succeeded")


@scenario("U7: on SIGTERM a worker takes no call and finishes or interrupts those that run")
def _(test):
    patient = test.worker()
    finished, call = test.begin()

    patient.process.terminate()
    test.wait_for_drain(patient)
    job = test.submit()
    require(not call.is_asked_to_stop(), "a call was stopped within the grace period")
    call.end()
    require(patient.exit_code() == 0, patient.output())
    test.ends(finished, "succeeded", "succeeded")

    hasty = test.worker(grace_ms=100)
    call = test.next_call(job, worker=hasty.name)
    for page in (1, 2):
        call.ask("beat", progress=0.5, note="busy", checkpoint=page)
    hasty.process.terminate()
    call.end("await_stop")
    require(hasty.exit_code() == 0, hasty.output())
    wait_for("both sessions end", lambda: not listed_workers(test.daemon))
    test.worker()
    test.next_call(job, checkpoint=2, attempt=1).end()
    test.ends(job, "succeeded", "interrupted", "succeeded")


@scenario("U6 U7: a worker waits for the daemon and outlives its orderly restart", started=False,
          config='stop_grace = "6s"')
def _(test):
    worker = test.launch(test.command)
    wait_for("the worker names the address", lambda: str(test.daemon.socket) in worker.output())
    test.daemon.start()
    job, call = test.begin()
    for page in (1, 2):
        call.ask("beat", progress=0.5, note="busy", checkpoint=page)
    if not test.keeps_calls:
        call.send("await_stop")

    require(test.daemon.stop() == 0, "stepd did not end in order")
    test.daemon.start()

    if test.keeps_calls:
        require(not call.ask("save", checkpoint=3)["stopped"], "the restart has stopped the call")
        call.end()
        test.ends(job, "succeeded", "succeeded")
        return
    test.next_call(job, worker=worker.name, checkpoint=2, attempt=1).end()
    test.ends(job, "succeeded", "cancelled", "succeeded")


@scenario("U6: a daemon that was killed waits for the calls that still run", lease=12)
def _(test):
    obedient = test.worker(slots=1)
    first, call = test.begin()
    stubborn = test.worker(slots=1)
    second, cancelled = test.begin("saga")
    test.worker(slots=1)
    call.ask("save", checkpoint="page 7")
    if not test.keeps_calls:
        call.send("await_stop")

    test.daemon.kill()
    test.daemon.start()
    test.daemon.stepctl("job", "cancel", second)

    if test.keeps_calls:
        cancelled.end("await_stop")
        test.next_call(second, phase="compensate").end()
        call.end()
        test.ends(first, "succeeded", "succeeded")
        test.ends(second, "cancelled", "cancelled", "succeeded")
        return
    calls = [test.next_call(first, checkpoint="page 7", outcome_unknown=True),
             test.next_call(second, phase="compensate")]
    require(calls[0]["fencing_token"] > call["fencing_token"], "the fencing token has not risen")
    require(obedient.runs() and stubborn.exit_code() != 0, "the wrong worker has exited")
    for call in calls:
        call.end()
    test.ends(first, "succeeded", "lost", "succeeded")
    test.ends(second, "cancelled", "lost", "succeeded")


@scenario("X11: a call continues while the token and the certificate are replaced", config=TLS,
          started=False)
def _(test):
    def renew_certificate(name):
        make_pair(daemon, name)
        show(daemon, f"{name}.crt", f"{name}.key")

    daemon = test.daemon
    renew_certificate("first")
    port = listen_on_port(daemon, "tls")
    token = TokenFile(daemon, "worker", "--role", "work", "--steps", "check.")
    test.worker(environment={
        "STEPD_SERVER": f"https://127.0.0.1:{port}", "STEPD_TOKEN_FILE": str(token.path),
        "STEPD_CA_FILE": str(daemon.place / "shown.crt")})
    job, call = test.begin()

    renew_certificate("second")
    token.rotate()

    wait_for("the worker resumes", lambda: "worker resumed" in daemon.log.read_text("utf-8"))
    require(not call.is_asked_to_stop(), "the rotation has stopped the call")
    call.end()
    test.ends(job, "succeeded", "succeeded")
    test.run_a_job()


@scenario("U1: a wrong or revoked token ends only its own worker", lease=4, config=TLS,
          started=False)
def _(test):
    def access(name, *flags):
        file = daemon.place / f"{name}.token"
        file.write_text(daemon.stepctl("token", "add", name, *flags).stdout if flags else "wrong")
        return {"STEPD_SERVER": f"https://127.0.0.1:{port}", "STEPD_TOKEN_FILE": str(file),
                "STEPD_CA_FILE": str(daemon.place / "own.crt")}

    daemon = test.daemon
    make_pair(daemon, "own")
    show(daemon, "own.crt", "own.key")
    port = listen_on_port(daemon, "tls")
    revoked = test.worker(environment=access("old", "--role", "work", "--steps", "check."))
    token = daemon.stepctl("-q", "token", "list").stdout.strip()
    job, call = test.begin()
    kept = test.worker(environment=access("new", "--role", "work", "--steps", "check."))

    daemon.stepctl("token", "revoke", token)
    call.wait_for_stop()

    for environment, says in ((access("wrong"), "token"),
                              (access("reader", "--role", "read"), "role"),
                              (access("shop", "--role", "work", "--steps", "shop."), "check.")):
        refused = test.launch(test.command, environment=environment)
        require(refused.exit_code() != 0, refused.output())
        require_in(says, refused.output())
    require(revoked.exit_code() != 0, revoked.output())
    require_in("revoked", revoked.output())
    test.next_call(job, worker=kept.name).end()
    test.ends(job, "succeeded", "lost", "succeeded")
