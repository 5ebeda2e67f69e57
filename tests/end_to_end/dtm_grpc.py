"""DTM's gRPC clients and participants."""

import base64
import contextlib
import functools
import json
import os
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from case import wait_for
from dtm_client import Answer, Call

os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # child processes only run other programs
import grpc  # noqa: E402
from google.protobuf import descriptor_pb2, message_factory  # noqa: E402

Code = grpc.StatusCode
CODES = {"success": Code.OK, "failure": Code.ABORTED, "ongoing": Code.FAILED_PRECONDITION,
         "error": Code.INTERNAL}
KINDS = {code: kind for kind, code in CODES.items()}
OPTIONS = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1),
           ("grpc.so_reuseport", 0)]
SERVICE = "/dtmgimp.Dtm/"

FILES = descriptor_pb2.FileDescriptorSet.FromString(subprocess.run(
    ["protoc", "--include_imports", "--descriptor_set_out=/dev/stdout", "dtm.proto"],
    cwd=Path(__file__).parent, capture_output=True, check=True).stdout).file
TYPES = {name.removeprefix("dtmgimp."): kind
         for name, kind in message_factory.GetMessages(FILES).items()}


def as_bytes(payload):
    return payload.encode() if isinstance(payload, str) else payload


def request_of(method, fields):
    """The message for a call that is given by the names of DTM's HTTP interface."""
    get = fields.get
    if method == "newGid":
        return TYPES["google.protobuf.Empty"]()
    if method in ("subscribe", "unsubscribe", "deleteTopic"):
        return TYPES["DtmTopicRequest"](Topic=get("topic"), URL=get("url"), Remark=get("remark"))
    if method == "registerBranch":
        return TYPES["DtmBranchRequest"](
            Gid=get("gid"), TransType=get("trans_type"), BranchID=get("branch_id"),
            BusiPayload=as_bytes(get("data", b"")),
            Data={name: fields[name] for name in ("confirm", "cancel", "url", "op", "status")
                  if name in fields})
    options = TYPES["DtmTransOptions"](
        WaitResult=get("wait_result"), TimeoutToFail=get("timeout_to_fail"),
        RetryInterval=get("retry_interval"), BranchHeaders=get("branch_headers"),
        RequestTimeout=get("request_timeout"), RetryLimit=get("retry_limit"))
    steps = get("steps")  # without steps, Go sends null and C# sends nothing
    return TYPES["DtmRequest"](
        Gid=get("gid"), TransType=get("trans_type"), TransOptions=options,
        CustomedData=get("custom_data"), BinPayloads=map(as_bytes, get("payloads", [])),
        QueryPrepared=get("query_prepared"), ReqExtra=get("req_extra"),
        Steps=steps if isinstance(steps, str) else json.dumps(steps),
        RollbackReason=get("rollback_reason"))


def body_of(method, response):
    """A response as DTM's HTTP interface would give it."""
    if method == "newGid":
        return {"gid": TYPES["DtmGidReply"].FromString(response).Gid}
    if method != "prepareWorkflow":
        return {}
    reply = TYPES["DtmProgressesReply"].FromString(response)
    facts = reply.Transaction
    return {"transaction": {"gid": facts.Gid, "status": facts.Status, "result": facts.Result,
                            "rollback_reason": facts.RollbackReason},
            "progresses": [{"branch_id": each.BranchID, "op": each.Op, "status": each.Status,
                            "bin_data": base64.b64encode(each.BinData).decode()}
                           for each in reply.Progresses]}


@contextlib.contextmanager
def grpc_server(handle, address="127.0.0.1:0"):
    """Serves every method with `handle(path, request, context)`. Gives server and address."""
    class Everything(grpc.GenericRpcHandler):
        def service(self, details):
            return grpc.unary_unary_rpc_method_handler(functools.partial(handle, details.method))

    server = grpc.server(ThreadPoolExecutor(16), [Everything()], options=OPTIONS)
    port = server.add_insecure_port(address)
    server.start()
    try:
        yield server, f"127.0.0.1:{port}"
    finally:
        server.stop(0).wait()


def call_of(path, request, context):
    metadata = dict(context.invocation_metadata())
    return Call(path.rpartition("/")[2], *(metadata[f"dtm-{name}"] for name in (
        "gid", "trans_type", "branch_id", "op")), request, metadata)


class GrpcWire:
    """DTM's protocol over gRPC, with the interface of HttpWire. An error's body has its `code`."""

    name = "grpc"
    config = 'grpc_without_token = "tcp:127.0.0.1:0"'

    def __init__(self):
        self.address = None
        self.channel = None
        self.starts = 0

    def connect(self, daemon):
        """Call it once after each start of the daemon."""
        def new_address():
            log = daemon.log.read_text(encoding="utf-8", errors="replace")
            return re.findall(r'dtm_grpc="?tcp:([\d.:]+)', log)[self.starts:]

        self.address = wait_for("stepd logs its gRPC address", new_address)[0]
        self.starts += 1
        self.channel = self.new_channel()

    def new_channel(self):
        return grpc.insecure_channel(self.address, OPTIONS)

    def call(self, method, **fields):
        return self.call_on(self.channel, method, fields)

    def call_on(self, channel, method, fields, **options):
        path = SERVICE + method[0].upper() + method[1:]
        try:
            response = channel.unary_unary(path)(request_of(method, fields).SerializeToString(),
                                                 **{"timeout": 100, **options})
        except grpc.RpcError as error:
            return Answer(KINDS.get(error.code(), "error"), error.details(), {"code": error.code()})
        return Answer("success", "", body_of(method, response))

    @contextlib.contextmanager
    def serve(self, participant):
        def handle(path, request, context):
            kind = participant.answer(call_of(path, request, context))
            if kind != "success":
                context.abort(CODES[kind], kind.upper())
            return b""

        with grpc_server(handle) as (_, address):
            yield lambda name: f"{address}/busi.Busi/{name}"
