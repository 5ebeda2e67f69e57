"""A relay between an application and a server that the test has started. It can lose messages."""

import contextlib
import socket
import threading

from case import require_in_time


class Trap:
    """Holds the request that contains `pattern`, or the response to it, until `release`."""

    def __init__(self, pattern, on, every_time):
        self.pattern, self.on, self.every_time = pattern, on, every_time
        self._sprung, self._released = threading.Event(), threading.Event()
        self._forward = False

    def wait(self):
        require_in_time(self._sprung.wait(60),
                        f"no {self.on} for {self.pattern} has passed the relay")

    def release(self, forward):
        """Without `forward`, the message is lost and its connection closed."""
        self._forward = forward
        self._released.set()
        return self

    def hold(self):
        self._sprung.set()
        self._released.wait()
        return self._forward


class Relay:
    """`target` and `address` are paths of Unix sockets, or (host, port)."""

    def __init__(self, target, address=("127.0.0.1", 0)):
        self._target = target
        self._listener = socket.create_server(address, family=self._family(address))
        self.address = self._listener.getsockname()
        self.replace = (b"", b"")  # in requests
        self.own_response = b""  # if set, new connections get it and do not reach the server
        self.next_responses: list[bytes] = []  # Each is the own response of one new connection.
        self._trap = None
        threading.Thread(target=self._accept, daemon=True).start()

    def trap(self, pattern, on, every_time=False):
        self._trap = Trap(pattern, on, every_time)
        return self._trap

    def clear(self):
        self._trap = None

    @staticmethod
    def _family(address):
        return socket.AF_UNIX if isinstance(address, str) else socket.AF_INET

    def _accept(self):
        while True:
            client = self._listener.accept()[0]
            threading.Thread(target=self._serve, args=(client,), daemon=True).start()

    def _serve(self, client):
        with client, socket.socket(self._family(self._target)) as server:
            if own := self.next_responses.pop(0) if self.next_responses else self.own_response:
                client.sendall(own if client.recv(65536) else b"")
                while client.recv(65536):
                    pass
                return
            for end in (client, server):
                if end.family == socket.AF_INET:
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            if server.connect_ex(self._target) != 0:
                return
            pending = []
            responses = threading.Thread(target=self._pump, daemon=True, args=(
                server, client, lambda data: data if not pending or pending.pop().hold() else None))
            responses.start()
            self._pump(client, server, lambda data: self._request(data, pending))
            responses.join()

    def _request(self, data, pending):
        trap = self._trap
        if trap and trap.pattern in data:
            self._trap = trap if trap.every_time else None
            if trap.on == "response":
                pending.append(trap)
            elif not trap.hold():
                return None
        return data.replace(*self.replace)

    @staticmethod
    def _pump(source, sink, passed):
        with contextlib.suppress(OSError):
            while (data := source.recv(65536)) and (data := passed(data)):
                sink.sendall(data)
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
