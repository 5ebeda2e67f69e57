#!/usr/bin/env python3
"""What a standby, a full server, a slow link, a restore or another host must not cost a user."""

import json
import socket
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from broker_receive_test import amqp_delivery
from broker_servers import AmqpPeer, amqp_method, received
from case import case, main, require, require_in, run_stepd, step, submit, wait_for, wait_for_state
from connector import begin, finish, output_of, require_refused, start_with
from failover_support import log_of, post
from held_calls import apply
from ports import reserved_port
from postgres import Cluster, postgres_program

NOOP = {"steps": [step("it", "demo.noop")]}


def require_standby(server, name):
    """With a name, commits wait for a synchronous standby that never comes."""
    server.sql(f"ALTER SYSTEM SET synchronous_standby_names = '{name}'; SELECT pg_reload_conf()")
    wait_for("it is set", lambda: server.sql("SHOW synchronous_standby_names") == name)
    server.sql("CHECKPOINT")  # The checkpointer passes the setting on to all sessions.


def cancel_commit(server, table):
    """Cancels the next commit that has locked rows of the table and waits for the standby."""
    pid, transaction = wait_for(f"a commit on {table} waits", lambda: server.sql(f"""
        SELECT pid, backend_xid FROM pg_stat_activity JOIN pg_locks USING (pid)
        WHERE wait_event = 'SyncRep' AND relation = '{table}'::regclass AND mode LIKE 'Row%'
        LIMIT 1""")).split("|")
    server.sql(f"SELECT pg_cancel_backend({pid})")
    wait_for("it ends",
             lambda: server.sql(f"SELECT pg_xact_status('{transaction}')") == "committed")


@case("N12: a commit that was cancelled before the standby had it is not acknowledged")
def _(daemon):
    with Cluster(daemon, 1) as cluster, ThreadPoolExecutor() as pool:
        server, job = cluster.server, NOOP | {"key": "k", "delay": "1h"}
        server.sql("ALTER ROLE stepd SET client_min_messages = error")
        host, = cluster.start()
        wait_for_state(host, submit(host, NOOP), "succeeded")
        require_standby(server, "absent")

        answer = pool.submit(post, host, "/v1/jobs", job)
        cancel_commit(server, "commit_log")

        require(answer.result()[0] == 503, answer.result())
        require_standby(server, "")
        wait_for("it is acknowledged", lambda: post(host, "/v1/jobs", job)[0] in (200, 201))
        require(server.sql("SELECT count(*) FROM job") == "2", "the job is not there once")


@case("N12: an SQL step succeeds only once the standby has its commit", ("postgres",))
def _(daemon):
    with Cluster(daemon) as cluster:
        server = cluster.server
        start_with(daemon, f'[database.shop]\ndriver = "postgres"\nurl = "{server.url}"\n'
                           "sql_steps = true\n")
        server.sql(daemon.stepctl("database", "table", "shop").stdout + "CREATE TABLE sale (n int);"
                   "ALTER ROLE stepd SET client_min_messages = error", role="stepd")
        server.end_connections()
        require_standby(server, "absent")

        job = begin(daemon, "postgres.sql",
                    {"database": "shop", "statements": [{"sql": "INSERT INTO sale VALUES (1)"}]})
        cancel_commit(server, "sale")
        cancel_commit(server, "stepd_once")  # The retry has found the row, and waits too.
        require_standby(server, "")

        require(finish(daemon, job)["state"] == "succeeded", daemon.journal(job))
        require_in("synchronous standby", json.dumps(daemon.journal(job)))
        require(server.sql("SELECT count(*) FROM sale") == "1", "the step has not run once")


@case("N16: a host that may open no connection writes on an idle one")
def _(daemon):
    with Cluster(daemon) as cluster:
        host = cluster.add_behind_proxy()
        cluster.start()
        wait_for_state(host, submit(host, NOOP), "succeeded")

        cluster.server.sql("ALTER ROLE stepd CONNECTION LIMIT 0")
        host.proxy.cut_writer()

        wait_for("it takes an idle one", lambda: "an idle connection replaces" in log_of(host))
        wait_for("a job runs", lambda: '"succeeded"' in post(host, "/v1/jobs?wait=20s", NOOP)[1])


@case("N18: an outage that the host's health does not show is not answered as a full disk")
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        host, = cluster.start()
        apply(host, {"kind": "queue", "name": "q", "concurrency": 1})
        cluster.server.sql("""
            CREATE FUNCTION read_fails() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
              IF current_setting('transaction_read_only')::boolean THEN RAISE SQLSTATE '08006';
              END IF; RETURN true; END $$;
            CREATE POLICY reads ON commit_log USING (read_fails());
            ALTER TABLE commit_log ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY""")

        status, text = post(host, "/v1/jobs", NOOP | {"queue": "q"})

        require(status == 503 and "store_away" in text, f"{status} {text}")


def check_slow_link(daemon, job_bytes, **link):
    done = threading.Event()

    def keep_submitting(host, size):
        while not done.wait(0.01):
            post(host, "/v1/jobs", NOOP | {"delay": "1h", "args": {"text": "x" * size}})

    with Cluster(daemon) as cluster, ThreadPoolExecutor() as pool:
        near, far = cluster.add(), cluster.add_behind_proxy()
        cluster.start()
        far.proxy.slow_down(**link)
        try:
            pool.submit(keep_submitting, near, 0)
            pool.submit(keep_submitting, far, job_bytes)
            wait_for("it yields", lambda: "link is slow" in log_of(far))
            wait_for("a job runs", lambda: '"succeeded"' in post(far, "/v1/jobs?wait=20s", NOOP)[1])
        finally:
            done.set()


@case("N19: a distant host leaves the lock to a busy one and still finishes its work")
def _(daemon):
    check_slow_link(daemon, 0, latency=0.05)


@case("N19: a host that sends large jobs over a narrow link leaves the lock to a busy one")
def _(daemon):
    check_slow_link(daemon, 200_000, rate=1e6)


@case("X55: no step reaches a listener of another host that needs no token", ("http",))
def _(daemon):
    with Cluster(daemon) as cluster, reserved_port() as port:
        caller = cluster.add()
        other = cluster.add(plugins=(),
                            config=f'[dtm]\nlisten_without_token = "tcp:127.0.0.1:{port}"\n')
        cluster.start()
        request = {"method": "GET", "url": f"http://127.0.0.1:{port}/api/dtmsvr/newGid"}
        other.stepctl("host", "drain", other.name)
        known = caller.state / "listeners"
        wait_for("the port is known", lambda: known.exists() and f":{port}" in known.read_text())

        require_refused(caller, "http.request", request, "address_denied", "needs no token")

        caller.stop()
        trusting = cluster.add(config="[egress.http]\nallow_own_ports = true\n")
        trusting.start()
        require(output_of(trusting, "http.request", request)["status"] == 200, "it is denied")


@case("X38: a restored dump brings back no revoked token")
def _(daemon):
    with Cluster(daemon, 1) as cluster:
        server, (host,) = cluster.server, cluster.start()
        token = daemon.place / "token"
        token.write_text(host.stepctl("token", "add", "ann", "--role", "read").stdout)
        dump = subprocess.run([postgres_program("pg_dump"), server.url], capture_output=True,
                              text=True, check=True).stdout
        host.stop()

        for name, flags in ("restored", ()), ("upgraded", ("--keep-tokens",)):
            copy = cluster.add(server.new_database(name))
            server.sql(dump, database=name, role="stepd")
            checked = run_stepd(copy, "--doctor")
            require(run_stepd(copy, "--moved", *flags).returncode == 0, "it is not taken over")
            copy.start()

            asked = copy.stepctl("--token-file", token, "job", "list", check=False)
            require((asked.returncode == 0) == bool(flags), f"{name}: {asked}")
            require_in(["has tokens", "--keep-tokens"], checked.stdout + checked.stderr)

        server.sql("CREATE DATABASE moved TEMPLATE stepd OWNER stepd", database="postgres")
        moved = cluster.add(server.url_of("moved"))  # No host ran while this copy was made.
        moved.start()
        moved.stepctl("--token-file", token, "job", "list")
        require_in("keeps its tokens", log_of(moved))


@case("N9: a drained host gives back the messages that RabbitMQ has sent ahead", ("rabbitmq",))
def _(daemon):
    with socket.create_server(("127.0.0.1", 0)) as broker, Cluster(daemon) as cluster:
        host = cluster.add(config='[broker.b]\ndriver = "rabbitmq"\n'
                                  f'url = "amqp://127.0.0.1:{broker.getsockname()[1]}"\n'
                                  '[broker.b.receive.in]\ntype = "in.come"\n'
                                  "wait_for_subscription = false\n")
        host.start()
        peer = AmqpPeer(broker)
        peer.serve_until(60, 20)  # consume
        peer.socket.sendall(amqp_delivery(1, b"first", b""))
        received(host, 1)

        host.stepctl("host", "drain", host.name)
        peer.serve_until(20, 40)  # Closing the channel requeues what is not confirmed.
        peer.socket.sendall(amqp_delivery(2, b"second", b"") + amqp_method(1, 20, 41))
        peer.serve_until(10, 50)  # close the connection
        peer.socket.sendall(amqp_method(0, 10, 51))

        host.stepctl("host", "drain", host.name, "--wait")
        received(host, 1)
        host.stepctl("host", "resume", host.name)
        peer = AmqpPeer(broker)
        peer.serve_until(60, 20)
        peer.socket.sendall(amqp_delivery(1, b"second", b""))
        received(host, 2)


if __name__ == "__main__":
    sys.exit(main())
