"""A client of Rotunda for Python: one connection to one node, for any number of threads.

docs/websocket.md describes the protocol. It needs the packages websockets and msgpack.
"""

import itertools
import threading
import uuid
from concurrent.futures import Future
from contextlib import ExitStack
from typing import NamedTuple

import msgpack
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

GOING_AWAY = 1001


class RotundaError(Exception):
    """What went wrong, by its `code`: those of docs/errors.md, and LOST where the connection broke before the answer.

    `written` of a failed write: "no", or "maybe". Repeated with the same `operation`, at any node, it is still one write.
    """

    def __init__(self, code, message, written=None):
        super().__init__(f"{code}: {message}")
        self.code = code
        self.written = written


class Read(NamedTuple):
    """No value, one, or several siblings. A write with `context` replaces them all."""

    values: list
    context: str | None


class Rotunda:
    def __init__(self, url, timeout=5.0):
        """`url` is a node's, such as ws://127.0.0.1:7400. Every call ends within `timeout` seconds, or a moment later."""
        self._timeout = timeout
        self._ids = itertools.count()
        self._waiting = {}
        address = url.rstrip("/") + "/v1/ws"
        opening = connect(address, subprotocols=["rotunda.v1"], open_timeout=timeout, max_size=None)
        self._open = ExitStack()
        self._socket = self._open.enter_context(opening)
        self.hello = msgpack.unpackb(self._socket.recv(timeout))
        threading.Thread(target=self._listen, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self._open.close()

    def get(self, bucket, key):
        answer = self._ask(op="get", bucket=bucket, key=key)
        return Read([version["value"] for version in answer.get("versions", [])], answer.get("context"))

    def put(self, bucket, key, value, context=None, replace=False, operation=None):
        """Writes bytes. They replace the versions that `context` covers, or with `replace` all current ones, else none.

        Returns the context for the next write.
        """
        replaced = {"replace": True} if replace else {"context": context}
        return self._write(operation, op="put", bucket=bucket, key=key, value=value, **replaced)

    def delete(self, bucket, key, context=None, operation=None):
        """Removes what `context` has seen, or without one what is there now."""
        return self._write(operation, op="delete", bucket=bucket, key=key, context=context)

    def keys(self, bucket, prefix=""):
        """Live keys in the order of their bytes, fetched page by page."""
        cursor = None
        while True:
            page = self._ask(op="list", bucket=bucket, prefix=prefix, cursor=cursor)
            yield from page["keys"]
            cursor = page["cursor"]
            if cursor is None:
                return

    def _write(self, operation, **request):
        return self._ask(operation=operation or uuid.uuid4().hex, **request)["context"]

    def _ask(self, **fields):
        request = {name: value for name, value in fields.items() if value is not None}
        request |= {"id": next(self._ids), "timeout": int(self._timeout * 1000)}
        waiting = self._waiting[request["id"]] = Future()
        try:
            self._socket.send(msgpack.packb(request))
            # The node enforces the timeout, and its error says more than a local one would.
            answer = waiting.result(self._timeout + 1)
        except ConnectionClosed:
            answer = self._lost()
        except TimeoutError:
            answer = {"status": "error", "code": "TIMEOUT", "message": "the node is silent", "written": "maybe"}
        finally:
            del self._waiting[request["id"]]
        if answer["status"] == "error":
            written = answer.get("written") if "operation" in request else None
            raise RotundaError(answer["code"], answer["message"], written)
        return answer

    def _listen(self):
        """Gives each answer to the thread that waits for it; they come in any order, several in a frame."""
        try:
            for frame in self._socket:
                answers = msgpack.Unpacker(max_buffer_size=0)
                answers.feed(frame)
                for answer in answers:
                    waiting = self._waiting.get(answer["id"])
                    if waiting is not None:
                        waiting.set_result(answer)
        except ConnectionClosed:
            pass
        for waiting in list(self._waiting.values()):
            if not waiting.done():
                waiting.set_result(self._lost())

    def _lost(self):
        """A stopping node answers every request it has begun. After any other close, the outcome is unknown."""
        code = self._socket.close_code
        written = "no" if code == GOING_AWAY else "maybe"
        return {"status": "error", "code": "LOST", "message": f"the connection was closed ({code})", "written": written}
