"""Apache Kafka's server, librdkafka's mock cluster, and a client for both."""

import contextlib
import ctypes
import os
import socket
import struct
import subprocess
from ctypes import c_char_p, c_int, c_int64, c_size_t, c_void_p
from pathlib import Path

from broker_servers import free_ports, sized
from case import Skip, require, wait_for

LIBRARY = ctypes.CDLL("librdkafka.so.1")


def call(name, *arguments, returns=c_int):
    """Calls rd_kafka_NAME. Strings are passed as UTF-8, and a pointer is returned as a c_void_p."""
    function = LIBRARY[f"rd_kafka_{name}"]
    function.restype = returns
    result = function(*(one.encode() if isinstance(one, str) else one for one in arguments))
    return c_void_p(result) if returns is c_void_p else result


def succeed(name, *arguments):
    """Calls a function that returns an rd_kafka_error_t."""
    error = call(name, *arguments, returns=c_void_p)
    require(not error, error and call("error_string", error, returns=c_char_p))


class Client(contextlib.AbstractContextManager):
    def __init__(self, settings, is_consumer=False):
        made, reason = call("conf_new", returns=c_void_p), ctypes.create_string_buffer(512)
        for name, value in {"log_level": 0, **settings}.items():
            require(call("conf_set", made, name, str(value), reason, c_size_t(512)) == 0, name)
        self.handle = call("new", int(is_consumer), made, reason, c_size_t(512), returns=c_void_p)
        require(self.handle, reason.value)

    def __exit__(self, *_):
        call("destroy", self.handle)


class Producer(Client):
    def __init__(self, servers, **settings):
        super().__init__({"bootstrap.servers": servers, "enable.idempotence": "true",
                          "partitioner": "murmur2_random", "message.max.bytes": 10_000_000,
                          **{name.replace("_", "."): value for name, value in settings.items()}})

    def send(self, topic, records, partition=-1):
        """Sends (key, value, *headers) records, and waits for the acknowledgements."""
        for key, value, *headers in records:
            # The numbers are the values of rd_kafka_vtype_t; 2 is RD_KAFKA_MSG_F_COPY.
            fields = [part for name, data in headers
                      for part in (9, name, data, c_size_t(len(data or b"")))]
            require(call("producev", self.handle, 1, topic, 3, partition, 7, 2,
                         4, value, c_size_t(len(value or b"")), 5, key, c_size_t(len(key or b"")),
                         *fields, 0) == 0, "a record is refused")
        require(call("flush", self.handle, 60_000) == 0, "the records are not acknowledged")


class PartitionOffset(ctypes.Structure):
    _fields_ = [("topic", c_char_p), ("partition", ctypes.c_int32), ("offset", c_int64)]


def wait_for_commits(servers, topic, expected):
    """Waits until the group `stepd` has committed this offset for each partition."""
    with Client({"bootstrap.servers": servers, "group.id": "stepd"}, True) as client:
        asked = call("topic_partition_list_new", len(expected), returns=c_void_p)
        entries = [call("topic_partition_list_add", asked, topic, number,
                        returns=ctypes.POINTER(PartitionOffset)) for number in range(len(expected))]
        wait_for(f"stepd has committed {expected}",
                 lambda: call("committed", client.handle, asked, 5000) == 0
                 and [entry.contents.offset for entry in entries] == expected)


def commit(servers, topic, partition, offset):
    with Client({"bootstrap.servers": servers, "group.id": "stepd"}, True) as client:
        offsets = call("topic_partition_list_new", 1, returns=c_void_p)
        call("topic_partition_list_add", offsets, topic, partition,
             returns=ctypes.POINTER(PartitionOffset)).contents.offset = offset
        require(call("commit", client.handle, offsets, 0) == 0, "the commit has failed")


class MockCluster(Client):
    """Three brokers on loopback. They create every topic that a client names."""

    def __init__(self, **topics):
        super().__init__({})
        self.cluster = call("mock_cluster_new", self.handle, 3, returns=c_void_p)
        self.servers = self.mock("cluster_bootstraps", returns=c_char_p).decode()
        for topic, partitions in topics.items():
            self.mock("topic_create", topic, partitions, 3)

    def mock(self, name, *arguments, **options):
        return call(f"mock_{name}", self.cluster, *arguments, **options)

    def send(self, topic, records, partition=-1):
        with Producer(self.servers, enable_idempotence="false", max_in_flight=1) as producer:
            producer.send(topic, records, partition)

    def __exit__(self, *_):
        self.mock("cluster_destroy")
        super().__exit__()


class Kafka(contextlib.AbstractContextManager):
    """One node in KRaft mode. Its listeners are plain, SASL over TLS, and TLS with a client
    certificate. The user `app` has the password `secret`, and no access to the topic `closed`."""

    def __init__(self, place):
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "stepd/kafka"
        if not (cache / "pom.xml").exists():
            raise Skip("Kafka is not installed: run tools/setup kafka")
        self.java = ["java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
                     "-cp", f"{cache}/libs/*"]
        self.folder = place / "kafka"
        self.folder.mkdir()
        self.port, self.sasl_port, self.tls_port, controller = free_ports(4)
        self.servers = f"127.0.0.1:{self.port}"
        self.process = None
        self.run("openssl", *"req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "
                 "/CN=app -addext subjectAltName=DNS:localhost -keyout key -out cert".split())
        (self.folder / "both").write_bytes(
            (self.folder / "key").read_bytes() + (self.folder / "cert").read_bytes())
        (self.folder / "settings").write_text(self.settings(controller))
        self.run(*self.java, "kafka.tools.StorageTool", "format", "-c", "settings", "-t", "A" * 21
                 + "w", "--add-scram", "SCRAM-SHA-512=[name=app,password=secret]")

    def settings(self, controller):
        listeners = (f"PLAIN://{self.servers},SASL://HOST:{self.sasl_port},"
                     f"TLS://HOST:{self.tls_port}")
        login = "org.apache.kafka.common.security"
        return f"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@127.0.0.1:{controller}
            controller.listener.names=RAFT
            inter.broker.listener.name=PLAIN
            listeners={listeners.replace("HOST", "127.0.0.1")},RAFT://127.0.0.1:{controller}
            advertised.listeners={listeners.replace("HOST", "localhost")}
            listener.security.protocol.map=PLAIN:PLAINTEXT,RAFT:PLAINTEXT,SASL:SASL_SSL,TLS:SSL
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
            listener.name.sasl.plain.sasl.jaas.config={login}.plain.PlainLoginModule required \
                user_app="secret";
            listener.name.sasl.scram-sha-512.sasl.jaas.config={login}.scram.ScramLoginModule \
                required;
            listener.name.tls.ssl.client.auth=required
            ssl.keystore.type=PEM
            ssl.keystore.location=both
            ssl.truststore.type=PEM
            ssl.truststore.location=cert
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            allow.everyone.if.no.acl.found=true
            super.users=User:ANONYMOUS
            log.dirs=data
            log.cleaner.dedupe.buffer.size=2000000
            message.max.bytes=3000000
            group.initial.rebalance.delay.ms=0
            offsets.topic.num.partitions=1
            offsets.topic.replication.factor=1
            transaction.state.log.num.partitions=1
            transaction.state.log.replication.factor=1
            transaction.state.log.min.isr=1
            """

    def run(self, *command):
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        require(done.returncode == 0, done.stdout + done.stderr)

    def __enter__(self):
        def listens():
            require(self.process.poll() is None, (self.folder / "log").read_text())
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen([*self.java, "kafka.Kafka", "settings"],
                                            cwd=self.folder, stdout=log, stderr=log)
        try:
            wait_for("Kafka listens", listens, patience=180)
            self.ask(18, 0, b"")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def ask(self, api_key, version, body):
        """Sends a request of https://kafka.apache.org/protocol, and returns the response."""
        with socket.create_connection(("127.0.0.1", self.port), 120) as line:
            line.sendall(sized(struct.pack(">HHI", api_key, version, 1) + sized(b"") + body, ">I"))
            with line.makefile("rb") as answer:
                return answer.read(struct.unpack(">I", answer.read(4))[0])[4:]

    def change_topic(self, api_key, version, topic, body):
        """Sends a request about one topic, whose response ends with an error code and text."""
        answer = self.ask(api_key, version, b"\0\0\0\1" + sized(topic.encode()) + body
                          + struct.pack(">IB", 60_000, 0))
        require(answer[10 + len(topic):][:2] == b"\0\0", answer)

    def wait_for_partition(self, topic, number):
        wait_for("the partition exists", (self.folder / f"data/{topic}-{number}").exists)

    def create(self, topic, partitions=1):
        self.change_topic(19, 2, topic, struct.pack(">IHII", partitions, 1, 0, 0))
        self.wait_for_partition(topic, partitions - 1)

    def grow(self, topic, partitions):
        self.change_topic(37, 0, topic, struct.pack(">Ii", partitions, -1))
        self.wait_for_partition(topic, partitions - 1)

    def delete_records(self, topic, before):
        """Deletes the oldest records of partition 0, as retention does."""
        answer = self.ask(21, 0, b"\0\0\0\1" + sized(topic.encode())
                          + struct.pack(">IIQI", 1, 0, before, 60_000))
        require(answer.endswith(struct.pack(">QH", before, 0)), answer)

    def close_topic(self):
        """Creates the topic `closed` with an ACL that allows everything to another user only."""
        self.create("closed")
        answer = self.ask(30, 1, b"\0\0\0\1\2" + sized(b"closed") + b"\3" + sized(b"User:other")
                          + sized(b"*") + b"\2\3")
        require(answer[8:10] == b"\0\0", answer)

    def send(self, topic, records, partition=-1):
        with Producer(self.servers) as producer:
            producer.send(topic, records, partition)
