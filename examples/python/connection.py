"""One WebSocket to one node, for any number of threads. docs/reference/websocket.md describes the protocol."""

import itertools
import queue
import socket
import threading
from contextlib import ExitStack, suppress

import msgpack
from websockets.exceptions import ConnectionClosed, WebSocketException
from websockets.sync.client import connect

STOPPING = (1001, "this node is stopping")


class RotundaError(Exception):
    """`code` is one of docs/reference/errors.md, or LOST if no answer came.

    A failed write has `written`, "no" or "maybe". It stays one write if it is repeated with its `operation`.
    """

    def __init__(self, code, message, written=None, retry_after=0):
        super().__init__(f"{code}: {message}")
        self.code = code
        self.written = written
        self.retry_after = retry_after
        self.operation = None


class Connection:
    def __init__(self, url, token, seconds):
        self.is_open = True
        self._ids = itertools.count()
        self._waiting = {}
        self._exit = ExitStack()
        address = url.rstrip("/") + "/v1/ws"
        options = {"open_timeout": seconds, "close_timeout": 0, "max_size": None}
        try:
            self._socket = self._exit.enter_context(connect(address, subprotocols=["rotunda.v1"], **options))
            self._hello = msgpack.unpackb(self._socket.recv(seconds))
        except (OSError, WebSocketException) as error:
            self._exit.close()
            raise RotundaError("LOST", f"{url} cannot be reached: {error}", "no") from error
        self._outgoing = queue.SimpleQueue()
        for loop in (self._send, self._listen):
            threading.Thread(target=loop, daemon=True).start()
        try:
            if token is not None:
                self.ask({"op": "auth", "token": token}, seconds)
        except RotundaError:
            self.close()
            raise

    def close(self):
        self.is_open = False
        # A closing handshake would wait for a frozen node.
        with suppress(OSError):
            self._socket.socket.shutdown(socket.SHUT_RDWR)

    def ask(self, request, seconds):
        """Sends a request once. Closes the connection if the node is silent for `seconds`."""
        number = next(self._ids)
        frame = msgpack.packb({**request, "id": number})
        if len(frame) > self._hello["maxFrameBytes"]:
            raise RotundaError("TOO_LARGE", "the request does not fit into a frame", "no")
        answers = self._waiting[number] = queue.SimpleQueue()
        try:
            if not self.is_open:
                raise RotundaError("LOST", "the connection is closed", "no")
            self._outgoing.put(frame)
            answer = answers.get(timeout=seconds)
        except queue.Empty:
            self.close()
            raise RotundaError("LOST", "the node is silent", "maybe") from None
        finally:
            del self._waiting[number]
        if answer["status"] == "error":
            raise RotundaError(answer["code"], answer["message"], answer.get("written"), answer.get("retryAfterSeconds", 0))
        return answer

    def _send(self):
        """Has its own thread, because sending to a frozen node can block."""
        with suppress(ConnectionClosed):
            for frame in iter(self._outgoing.get, None):
                self._socket.send(frame)

    def _listen(self):
        """Gives each answer to the thread that waits for it; they come in any order, several in a frame."""
        try:
            while True:
                answers = msgpack.Unpacker(max_buffer_size=0)
                answers.feed(self._socket.recv())
                for answer in answers:
                    if waiting := self._waiting.get(answer.get("id")):
                        waiting.put(answer)
        except ConnectionClosed as closed:
            # A stopping node answers every request that it has begun. After any other close, the outcome is unknown.
            written = "no" if closed.rcvd and (closed.rcvd.code, closed.rcvd.reason) == STOPPING else "maybe"
        self.is_open = False
        self._outgoing.put(None)
        for waiting in list(self._waiting.values()):
            waiting.put({"status": "error", "code": "LOST", "message": "the connection was closed", "written": written})
        self._exit.close()
