"""DTM's gRPC service and gRPC participants, against the gRPC project's own implementation."""

import contextlib
import http.client
import os
import resource
import socket
import struct
import sys
import threading
import uuid
from pathlib import Path

from broker_servers import free_ports
from case import (case, children_of, deeds, main, require, require_in, require_in_time, run_stepd,
                  wait_for)
from dtm_checks import CHECKS, HOUR, hurry
from dtm_client import HttpWire, Participant, run_checks, same
from dtm_grpc import (FILES, SERVICE, Code, GrpcWire, call_of, descriptor_pb2, grpc, grpc_server,
                      request_of)

MIB = 1 << 20
ALL_BYTES = bytes(range(256))
CONFIG = f"[dtm]\n{GrpcWire.config}\n"


@case("Y3: DTM's clients and participants see over gRPC what they see with DTM", plugins=("dtm",))
def _(daemon):
    run_checks(daemon, GrpcWire(), CHECKS)


def text_field(number, text):
    """A short string field of a protobuf message."""
    return bytes([number << 3 | 2, len(text)]) + text.encode()


def stepping(scene):
    """Prepare and Submit with the same content, each on a new connection with a deadline."""
    headers = {"ActionApiToken": "the-api-token", "DbProviderName": "EfCore", "Database": "shop",
               "HashedConnectionString": "0A1B2C3D", "DbContextType": "Shop.Db, Shop",
               "TenantId": "", "CustomInfo": ""}
    committed, threw, calls, deadlines = set(), set(), [], []

    def application(path, request, context):
        call = call_of(path, request, context)
        calls.append(call)
        deadlines.append(context.time_remaining())
        if (call.gid, call.name) not in threw:
            threw.add((call.gid, call.name))
            context.abort(Code.UNKNOWN, "Exception was thrown by handler: FAILURE, the-api-token")
        if call.name == "QueryPrepared" and call.gid not in committed:
            context.abort(Code.ABORTED, "FAILURE")
        return b""

    def send(method, job):
        with scene.wire.new_channel() as channel:
            same(scene.wire.call_on(channel, method, job).kind, "success")

    web = Participant()
    step = text_field(1, "SendMail") + text_field(2, '{"To":"ann"}')
    with grpc_server(application) as (_, address):
        service = f"{address}/stepping.SteppingService"
        normal, bare, crashed, rolled_back = jobs = [
            {"gid": str(uuid.uuid4()), "trans_type": "msg", "request_timeout": 10000,
             "query_prepared": f"{service}/QueryPrepared", "retry_interval": 1,
             "timeout_to_fail": seconds, "branch_headers": headers,
             "steps": [{"action": url} for url in (
                 f"{service}/ExecuteStep", web.at("/get"), web.at("/post"))],
             "payloads": [step, b"", b'{"id":1}']} for seconds in (HOUR, 0, 1, 1)]
        committed.add(crashed["gid"])
        for job in (normal, crashed, rolled_back):
            send("prepare", job)
        for job in (normal, bare):
            send("submit", job)
        for job in jobs:
            hurry(scene, job, "failed" if job is rolled_back else "succeed")

    executed, asked = [("ExecuteStep", "01", "action", step)], [("QueryPrepared", "00", "msg", b"")]
    same([[(call.name, call.branch_id, call.op, call.payload) for call in calls
           if call.gid == job["gid"]] for job in jobs],
         [executed * 2, executed * 2, asked * 2 + executed * 2, asked * 2])
    expected = {name.lower(): value for name, value in headers.items()} | {"dtm-dtm": ""}
    for call in calls:
        same({name: call.headers.get(name) for name in expected}, expected)
    require(all(9000 < each < 10100 for each in deadlines), deadlines)
    same(sorted((path, method, body) for path, _, method, body in web.calls),
         [("/get", "GET", "")] * 3 + [("/post", "POST", '{"id":1}')] * 3)
    same({each["ActionApiToken"] for each in web.headers}, {"the-api-token"})
    shown = str([scene.daemon.journal(scene.job(normal)), scene.daemon.log.read_text("utf-8")])
    require("Exception was thrown" in shown and "the-api-token" not in shown, shown)


def raw_payloads(scene):
    payloads = [ALL_BYTES, b"", b"\x00", ALL_BYTES * 1200]  # the last exceeds HTTP/2's window
    saga = scene.transaction("saga", "a", *"ABCD", payloads=payloads, wait_result=True,
                             branch_headers={
                                 "Key-Bin": "é", "Content-Type": "text/plain", "Padded": " x "})
    tcc = scene.transaction("tcc", "tcc", wait_result=True, timeout_to_fail=HOUR, steps="")
    flow = scene.transaction("workflow", "flow", retry_interval=HOUR)

    scene.expect("success", "submit", saga)
    scene.expect("success", "prepare", tcc)
    scene.register(tcc, "01", data=ALL_BYTES)
    scene.expect("success", "submit", tcc)
    scene.expect("success", "prepareWorkflow", flow)
    scene.register(flow, "01", op="action", status="succeed", data=b"\xff\x00" * 90_000)

    same([call.payload for call in scene.calls], [*payloads, ALL_BYTES])
    same([scene.calls[0].headers[name] for name in ("key-bin", "padded")], ["é".encode(), " x "])
    same(len({call.headers["idempotency-key"] for call in scene.calls}), 5)
    (progress,) = scene.expect("success", "prepareWorkflow", flow).body["progresses"]
    same(progress["bin_data"], "/wD/AP8A" * 30_000)


def statuses(scene):
    """A TCC's job tells ongoing, failure and error apart, and its client never gets failure."""
    cases = [(Code.FAILED_PRECONDITION, "FAILURE", "ongoing"), (Code.ABORTED, "ONGOING", "ongoing"),
             (Code.ABORTED, "ONGOING ", "failure"), (Code.ABORTED, "余额不足 100%", "failure"),
             (Code.UNKNOWN, "FAILURE", "error"), (Code.UNAVAILABLE, "ONGOING", "error")]

    def participant(path, request, context):
        context.abort(*cases[request[0]][:2])

    with grpc_server(participant) as (_, address):
        for number, (code, text, kind) in enumerate(cases):
            tcc = scene.transaction("tcc", number, retry_interval=HOUR, timeout_to_fail=HOUR,
                                    wait_result=True)
            scene.expect("success", "prepare", tcc)
            scene.register(tcc, "01", confirm=f"{address}/a.B/C", data=bytes([number]))
            told = "error" if kind == "error" and text != "FAILURE" else "ongoing"
            answer = scene.expect(told, "submit", tcc)
            error = scene.daemon.get(f"/v1/jobs/{scene.job(tcc)}")["steps"][0]["error"]
            same(error and error["code"], {"failure": "refused", "error": "not_done"}.get(kind))
            if error:
                require_in(f"{code.name} {text}",
                           answer.message if told == "error" else error["message"])


def unusable_participants(scene):
    web = Participant()
    for url, words in (("etcd://names/busi/busi.Busi/In", "no service discovery"),
                       ("busi.Busi", "HOST:PORT"),
                       (web.at("/a.B/C").removeprefix("http://"), "gRPC server")):
        message = scene.transaction("msg", words, "In", steps=[{"action": url}], wait_result=True,
                                    retry_interval=HOUR)
        require_in(words, scene.expect("error", "submit", message).message)


def connections(scene):
    def participant(path, request, context):
        peers.append(context.peer())
        return b"x" * 100_000

    def run_saga(gid):
        scene.expect("success", "submit", scene.transaction(
            "saga", gid, *"ABCDE", steps=[{"action": f"{address}/a.B/C"}] * 5, wait_result=True))

    peers = []
    port, = free_ports(1)
    with grpc_server(participant, f"127.0.0.1:{port}") as (server, address):
        run_saga("first")
        run_saga("second")
        same((len(peers), len(set(peers))), (10, 1))
        # This implementation waits 20 s for a client that does not answer its ping.
        require_in_time(server.stop(HOUR).wait(18), "an idle connection delays a graceful shutdown")
    for gid in ("restarted", "restarted again"):
        with grpc_server(participant, address):
            run_saga(gid)
    same((len(peers), len(set(peers))), (20, 3))


def traced(scene):
    trace = "0af7651916cd43dd8448eb211c80319c"
    saga = scene.transaction("saga", "a", "Out", wait_result=True)

    scene.wire.call_on(scene.wire.channel, "submit", saga, metadata=[
        ("traceparent", f"00-{trace}-b7ad6b7169203331-01"), ("tracestate", "shop=1")])

    headers = scene.calls[0].headers
    same((headers["traceparent"].split("-")[1], headers["tracestate"]), (trace, "shop=1"))


@case("DTM's gRPC participants get raw payloads and Stepping.NET's jobs run", plugins=("dtm",))
def _(daemon):
    (daemon.place / "stepd.toml").write_text(
        f'[traces]\nendpoint = "{Participant().at("/v1/traces")}"\n', encoding="utf-8")
    run_checks(daemon, GrpcWire(),
               [stepping, raw_payloads, statuses, unusable_participants, connections, traced])


def status_of_call(wire, path, message, **options):
    try:
        wire.channel.unary_unary(path)(message, timeout=100, **options)
    except grpc.RpcError as error:
        return error.code(), error.details()
    return Code.OK, ""


def refusals(scene):
    def encoded(method="submit", **fields):
        saga = scene.transaction("saga", "a", "Out")
        return request_of(method, saga | fields).SerializeToString()

    def padded(size):
        """An unknown field, number 15, fills a Submit without a gid."""
        length = size - 5
        return b"\x7a" + bytes([length >> 7 * n & 127 | 128 * (n < 3) for n in range(4)]) + bytes(
            length)

    for method, message, code, words in (
            ("Query", b"", Code.UNIMPLEMENTED, "unknown method"),
            ("Submit", padded(4 * MIB), Code.INTERNAL, "gid"),
            ("Submit", padded(4 * MIB + 1), Code.RESOURCE_EXHAUSTED, "4194304"),
            ("Submit", b"\x0a\x7fshort", Code.INTERNAL, "protobuf"),
            ("Subscribe", b"\xff" * 20, Code.INTERNAL, "protobuf"),
            ("Submit", b"\x0a\x01\xff", Code.INTERNAL, "Gid is not UTF-8"),
            ("Submit", b"\x2a\x00" * (2 * MIB), Code.INTERNAL, "BinPayloads has more than"),
            ("Submit", encoded(steps="[{"), Code.INTERNAL, "steps"),
            ("Submit", encoded(payloads=[]), Code.INTERNAL, "payloads"),
            ("Prepare", encoded(trans_type="magic"), Code.INTERNAL, "trans_type"),
            ("Submit", encoded(trans_type="msg", steps=[{"action": "topic://none"}]), Code.INTERNAL,
             "topic"),
            ("Abort", encoded(), Code.INTERNAL, "gid"),
            ("RegisterBranch", encoded("registerBranch", trans_type="magic", branch_id="01"),
             Code.UNKNOWN, "type"),
            ("DeleteTopic", text_field(1, "none"), Code.UNKNOWN, "")):
        found, details = status_of_call(scene.wire, SERVICE + method, message)
        require(found == code and words in details, f"{method}, {words}: {found} {details}")
    same(status_of_call(scene.wire, SERVICE + "Submit", padded(9000),
                        compression=grpc.Compression.Gzip)[0], Code.UNIMPLEMENTED)
    for messages in ([], [b"", b""]):
        new_gid = scene.wire.channel.stream_unary(SERVICE + "NewGid")
        require_in("exactly one", new_gid.future(iter(messages), timeout=100).details())
    connection = http.client.HTTPConnection(scene.wire.address, timeout=100)
    connection.request("GET", "/api/dtmsvr/newGid")
    same(connection.getresponse().status, 505)
    same(scene.query(scene.transaction("saga", "a"))["transaction"], None)


def fields_in(message):
    """The first value of each field, of a protobuf message that has only strings and messages."""
    fields, at = {}, 0
    while at < len(message):
        number, length, shift = message[at] >> 3, 0, 0
        while shift == 0 or message[at] & 128:
            at += 1
            length, shift = length | (message[at] & 127) << shift, shift + 7
        fields.setdefault(number, message[at + 1:at + 1 + length])
        at += 1 + length
    return fields


def reflection(scene):
    for version in ("v1", "v1alpha"):
        ask = scene.wire.channel.stream_stream(
            f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")
        services, known, unknown = map(fields_in, ask(iter([
            text_field(7, "*"), text_field(4, "dtmgimp.Dtm"), text_field(4, "a.B")]), timeout=100))

        same(fields_in(fields_in(services[6])[1])[1], b"dtmgimp.Dtm")
        file = descriptor_pb2.FileDescriptorProto.FromString(fields_in(known[4])[1])
        file.name = FILES[1].name
        require(file == FILES[1], file)
        same(set(unknown), {2, 7})


def audit(scene):
    scene.expect("success", "subscribe", {"topic": "audited", "url": scene.url("Mail")})
    scene.expect("success", "prepareWorkflow", scene.transaction("workflow", "a"))
    rows = scene.daemon.get("/v1/audit")["audit"]
    same({row["actor"] for row in rows if "subscriber=" in row.get("details", "")}, {"dtm"})
    (deed,) = [row for row in deeds(scene.daemon, "dtm") if "PrepareWorkflow" in row["details"]]
    same((deed["actor"], deed["door"], deed["outcome"]), ("dtm", "127.0.0.1", "done"))


def frame(kind, flags, stream, content=b""):
    """RFC 9113: kind 0 is DATA, 1 HEADERS, 4 SETTINGS and 6 PING."""
    return struct.pack("!IBI", len(content) << 8 | kind, flags, stream) + content


def check_memory_limit(wire):
    """Twenty uploads of almost 4 MiB that never finish exceed the 64 MiB of all calls."""
    head = b"\x83\x86" + b"".join(
        bytes([0, len(name)]) + name + bytes([len(value)]) + value for name, value in (
            (b":path", b"/dtmgimp.Dtm/Submit"), (b":authority", b"test"),
            (b"content-type", b"application/grpc")))
    host, port = wire.address.split(":")
    with socket.create_connection((host, int(port)), timeout=100) as line:
        line.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0))
        incoming, answered = line.makefile("rb"), set()
        for stream in range(1, 41, 2):
            line.sendall(frame(1, 4, stream, head) + frame(0, 0, stream, b"\0\0\x40\0\0"))
            for _ in range(127):
                if stream in answered:
                    break
                # The answer to a ping shows that the window is open again.
                line.sendall(frame(0, 0, stream, bytes(16000)) * 2 + frame(6, 0, 0, bytes(8)))
                while (header := incoming.read(9))[3] != 6:
                    incoming.read(int.from_bytes(header[:3], "big"))
                    if header[3] == 1:
                        answered.add(int.from_bytes(header[5:], "big"))
                incoming.read(8)
        same(sorted(answered), [33, 35, 37, 39])
        same(status_of_call(wire, SERVICE + "Submit", bytes(3 * MIB))[0], Code.UNAVAILABLE)
        incoming.close()
    wait_for("the memory is released",
             lambda: status_of_call(wire, SERVICE + "Submit", bytes(3 * MIB))[0] == Code.INTERNAL)


def check_connection_limit(wire):
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    wire.channel.close()
    host, port = wire.address.split(":")
    with contextlib.ExitStack() as stack:
        silent = [stack.enter_context(socket.create_connection((host, int(port)), timeout=100))
                  for _ in range(1024)]

        same(wire.call_on(stack.enter_context(wire.new_channel()), "newGid", {}).kind, "success")

        same(silent[0].recv(1), b"")


@case("X4: DTM's gRPC port is audited and refuses bad input in bounded memory", plugins=("dtm",),
      config="[audit]\nsubmits = true\n")
def _(daemon):
    wire = GrpcWire()
    run_checks(daemon, wire, [refusals, reflection, audit])
    check_memory_limit(wire)
    check_connection_limit(wire)

    for table, words in (
            ('grpc_without_token = "unix:/run/dtm.sock"', "they speak over tcp"),
            ('grpc_without_token = "tcp:127.0.0.1:1"\nlisten_without_token = "tcp:127.0.0.1:1"',
             "is there twice")):
        (daemon.place / "stepd.toml").write_text(f"[dtm]\n{table}\n", encoding="utf-8")
        checked = run_stepd(daemon, "--check-config")
        require(checked.returncode != 0, checked.stdout)
        require_in(["grpc_without_token", words], checked.stderr)
    daemon.stop()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        (daemon.place / "stepd.toml").write_text(
            CONFIG.replace(":0", f":{taken.getsockname()[1]}"), encoding="utf-8")
        started = run_stepd(daemon)
    require(started.returncode > 0, started)
    require_in("cannot listen", started.stderr)


def threads_of(daemon):
    return len(os.listdir(f"/proc/{daemon.process_id()}/task"))


@case("calls that wait at DTM's gRPC port hold no thread and are answered at a stop",
      plugins=("dtm",), config='workers = 2\nstop_grace = "1s"\n' + CONFIG)
def _(daemon):
    def hang(path, request, context):
        ended = threading.Event()
        context.add_callback(ended.set)
        called.set()
        ended.wait(100)
        cancelled.set()
        return b""

    def submit(number):
        saga = {"gid": str(number), "trans_type": "saga", "steps": [{"action": f"{address}/a.B/C"}],
                "payloads": [""], "wait_result": True, "request_timeout": HOUR}
        call = wire.channel.unary_unary(SERVICE + "Submit").future(
            request_of("submit", saga).SerializeToString(), timeout=100)
        wait_for("it is accepted", lambda: daemon.get(f"/v1/jobs?key=dtm/{number}")["jobs"])
        return call

    wire, called, cancelled = GrpcWire(), threading.Event(), threading.Event()
    daemon.start()
    wire.connect(daemon)
    with grpc_server(hang) as (_, address):
        before = threads_of(daemon)
        calls = [submit(number) for number in range(60)]
        require(threads_of(daemon) < before + 30, f"{before} threads became {threads_of(daemon)}")
        require_in_time(called.wait(60), "the participant is not called")
        for process in (daemon.process_id(), *children_of(daemon.process_id())):
            maps = Path(f"/proc/{process}/maps").read_text(encoding="utf-8")
            require("libgrpc" not in maps and "libprotobuf" not in maps, maps)
        calls.pop().cancel()
        same(wire.call("newGid").kind, "success")

        same(daemon.stop(), 0)

        same({(call.code(), call.details()) for call in calls},
             {(Code.FAILED_PRECONDITION, "ONGOING")})
        require_in_time(cancelled.wait(60), "the participant's call goes on")


@case("an HTTP transaction of DTM calls gRPC participants if it names that protocol",
      plugins=("dtm",))
def _(daemon):
    def mixed(scene):
        with GrpcWire().serve(scene) as by_grpc:
            saga = scene.transaction("saga", "a", "Web", "Rpc", protocol="grpc", wait_result=True)
            saga["steps"][1] = {"action": by_grpc("Rpc"), "compensate": by_grpc("RpcUndo")}
            scene.answers = {"Rpc": "failure"}

            scene.expect("failure", "submit", saga)

        same([call.name for call in scene.calls], ["Web", "Rpc", "RpcUndo", "WebUndo"])

    run_checks(daemon, HttpWire(), [mixed])


if __name__ == "__main__":
    sys.exit(main())
