"""A real RabbitMQ of a case's own."""

import contextlib
import os
import subprocess

import pika

from broker_servers import free_ports, running
from case import wait_for

PROGRAMS = "/usr/lib/rabbitmq/bin"


class RabbitMq(contextlib.ExitStack):
    def __init__(self, place):
        super().__init__()
        self.port, self.names_port, node_port = free_ports(3)
        self.url = f"amqp://127.0.0.1:{self.port}"
        folder = place / "rabbitmq"
        folder.mkdir()
        (folder / "plugins").write_text("[].")
        (folder / "settings.conf").write_text(f"listeners.tcp.1 = 127.0.0.1:{self.port}\n"
                                              "distribution.listener.interface = 127.0.0.1\n")
        self.environment = os.environ | {name: str(value) for name, value in {
            "HOME": folder, "ERL_EPMD_PORT": self.names_port, "ERL_EPMD_ADDRESS": "127.0.0.1",
            "RUNNING_UNDER_SYSTEMD": "true",  # The server is then the process itself.
            "RABBITMQ_NODENAME": "stepd@localhost", "RABBITMQ_DIST_PORT": node_port,
            "RABBITMQ_MNESIA_BASE": folder, "RABBITMQ_LOG_BASE": folder,
            "RABBITMQ_CONFIG_FILE": folder / "settings.conf", "RABBITMQ_CONF_ENV_FILE": "/dev/null",
            "RABBITMQ_ENABLED_PLUGINS_FILE": folder / "plugins",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none",
            "RABBITMQ_CTL_ERL_ARGS": "+S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}",
        }.items()}

    def __enter__(self):
        def answers():
            with contextlib.suppress(pika.exceptions.AMQPError), self.channel():
                return True

        self.enter_context(running("epmd", "-port", self.names_port, "-address", "127.0.0.1"))
        self.enter_context(running(f"{PROGRAMS}/rabbitmq-server", env=self.environment))
        wait_for("RabbitMQ answers", answers, 300, interval=0.5)
        return self

    def control(self, *words):
        subprocess.run([f"{PROGRAMS}/rabbitmqctl", "-q", *words], env=self.environment, check=True)

    @contextlib.contextmanager
    def channel(self):
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port)) as link:
            channel = link.channel()
            channel.confirm_delivery()
            yield channel

    def create_stream(self, name, limits=None):
        with self.channel() as channel:
            channel.queue_declare(name, durable=True,
                                  arguments={"x-queue-type": "stream", **(limits or {})})

    def send(self, queue, *numbers):
        with self.channel() as channel:
            for number in numbers:
                channel.basic_publish("", queue, f'{{"n": {number}}}')
