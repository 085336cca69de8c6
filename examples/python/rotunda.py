"""A client of Rotunda for any number of threads. It follows the rules of docs/develop/other-languages.md."""

import itertools
import random
import threading
import time
import uuid
from contextlib import contextmanager, suppress
from typing import NamedTuple

from connection import Connection, RotundaError

RETRYABLE = {"LOST", "NOT_READY", "OVERLOADED", "QUORUM_UNMET", "STORAGE_FULL", "TIMEOUT"}
# No attempt of the transaction has committed then, and none will.
CONFLICTS = {"CONDITION_FAILED", "TRANSACTION_CONFLICT"}
MAX_ATTEMPT_SECONDS = 60


class Read(NamedTuple):
    """No value, one, or several siblings. A write with `context` replaces them all.

    A `sloppy` read was answered by fallbacks, and may lack recent writes.
    """

    values: list
    context: str | None
    sloppy: bool


class Rotunda:
    def __init__(self, urls, timeout=5.0, token=None):
        """`urls` are of nodes, such as ws://127.0.0.1:7400. A call is retried for `timeout` seconds."""
        urls = [urls] if isinstance(urls, str) else list(urls)
        if not urls:
            raise ValueError("the URL of at least one node is needed")
        self._nodes = [Node(url, token) for url in urls]
        self._preferred = 0
        self._timeout = timeout

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for node in self._nodes:
            node.close()

    def get(self, bucket, key):
        answer = self._call(op="get", bucket=bucket, key=key)
        values = [version["value"] for version in answer.get("versions", [])]
        return Read(values, answer.get("context"), answer.get("sloppy", False))

    def put(self, bucket, key, value, context=None, replace=False, operation=None):
        """Writes bytes. They replace the versions that `context` covers, or with `replace` all current ones, else none.

        Returns the context for the next write.
        """
        return self._write(operation, op="put", bucket=bucket, key=key, value=value, context=context, replace=replace or None)

    def update(self, bucket, key, change):
        """Replaces a key's siblings by `change(siblings)`, which must merge them. Returns the new value."""
        read = self.get(bucket, key)
        value = change(read.values)
        self.put(bucket, key, value, context=read.context)
        return value

    def delete(self, bucket, key, context=None, operation=None):
        """Removes what `context` has seen, or without one what is there now."""
        return self._write(operation, op="delete", bucket=bucket, key=key, context=context)

    def keys(self, bucket, prefix=""):
        """Live keys in the order of their bytes, fetched page by page."""
        cursor = None
        while True:
            page = self._call(op="list", bucket=bucket, prefix=prefix, cursor=cursor)
            yield from page["keys"]
            cursor = page["cursor"]
            if cursor is None:
                return

    def transaction(self, work):
        """Runs `work(tx)`, whose reads and writes of atomic keys take effect at one moment. Returns its result.

        `work` runs again if something that it has read has changed, so it must have no other effects.
        """
        deadline = time.monotonic() + self._timeout
        for run in itertools.count():
            tx = Transaction(self._call)
            try:
                result = work(tx)
            except Exception:
                # Reads that were never true together may have caused it.
                if tx.end(commits=False):
                    raise
            else:
                if tx.end(commits=True):
                    return result
            pause = random.uniform(0, 0.01) * 2 ** min(run, 5)
            if time.monotonic() + pause >= deadline:
                raise RotundaError("TRANSACTION_CONFLICT", "the keys of the transaction kept changing", "no")
            time.sleep(pause)

    @contextmanager
    def lock(self, bucket, key, ttl=30.0, wait=0.0):
        """Holds a lock for a `with` block, and renews its lease of `ttl` seconds.

        Raises LOCK_HELD if it is not free within `wait` seconds, and LOCK_LOST after the block if it was lost meanwhile.
        """
        name, lease = {"bucket": bucket, "key": key}, uuid.uuid4().hex
        try:
            # The idempotency key becomes the lease.
            grant = self._call(op="lock.acquire", **name, operation=lease, ttl=ttl, wait=wait)
            held = Lock(grant["version"], ttl, lambda seconds: self._call(seconds, op="lock.renew", **name, lease=lease))
            try:
                yield held
                held.check()
            finally:
                held.end()
        finally:
            # Also after a failed acquire, which may have been granted. If this fails too, the lease runs out.
            with suppress(RotundaError):
                self._call(op="lock.release", **name, lease=lease)

    def _write(self, operation, **request):
        return self._call(operation=operation or f"{uuid.uuid4().hex}~", **request)["context"]

    def _call(self, timeout=None, wait=0.0, **fields):
        """Sends the same request to one node after the other, until it succeeds, is refused for good, or time is up."""
        timeout = timeout or self._timeout
        request = {name: value for name, value in fields.items() if value is not None}
        began = time.monotonic()
        wait_until = began + wait
        deadline = wait_until + timeout
        place, written = self._preferred, "no"
        for attempt in itertools.count():
            # A silent node must leave time for the others.
            seconds = max(0.01, min(timeout / min(3, len(self._nodes)), deadline - time.monotonic(), MAX_ATTEMPT_SECONDS))
            waits = max(0, wait_until - time.monotonic())
            # The node gives up first, because its error says more than ours.
            times = {"timeout": int(seconds * 900)} | ({"wait": int(waits * 1000)} if waits else {})
            if attempt and "writes" in request:
                times["age"] = int((time.monotonic() - began) * 1000)
            try:
                return self._nodes[place].connection(seconds).ask(request | times, seconds + waits)
            except RotundaError as error:
                # A later refusal says nothing about an earlier attempt.
                written = "maybe" if error.written == "maybe" else written
                error.operation = request.get("operation")
                error.written = written if error.operation else None
                if error.code not in RETRYABLE:
                    raise
                place = self._preferred = (place + 1) % len(self._nodes)
                pause = error.retry_after + random.uniform(0.01, 0.02) * 2 ** min(attempt, 6)
                if time.monotonic() + pause >= deadline:
                    raise
                time.sleep(pause)


class Transaction:
    """One run of a transaction's function. Values are bytes, and None for a missing key."""

    def __init__(self, call):
        self._call = call
        self._values, self._versions, self._writes = {}, {}, {}

    def get(self, bucket, key):
        name = encoded(bucket, key)
        if name not in self._values:
            answer = self._call(op="atomic.get", bucket=bucket, key=key)
            self._values[name], self._versions[name] = answer.get("value"), answer.get("version")
        return self._values[name]

    def set(self, bucket, key, value, ttl=None):
        name = encoded(bucket, key)
        self._values[name], self._writes[name] = value, {"value": value, "ttl": ttl}

    def delete(self, bucket, key):
        name = encoded(bucket, key)
        self._values[name], self._writes[name] = None, {"delete": True}

    def end(self, commits):
        """Checks that all reads still hold, and with `commits` also writes. False if the function must run again."""
        checks = [{"bucket": bucket, "key": key, "version": version} for (bucket, key), version in self._versions.items()]
        writes = [{"bucket": bucket, "key": key, **write} for (bucket, key), write in self._writes.items()]
        try:
            if commits and writes:
                self._call(op="transaction", checks=checks, writes=writes, operation=f"{uuid.uuid4().hex}~")
            elif len(checks) > 1:
                self._call(op="transaction", checks=checks)
        except RotundaError as error:
            if error.code in CONFLICTS:
                return False
            raise
        return True


def encoded(*names):
    """Text and its UTF-8 name the same key."""
    return tuple(name.encode() if isinstance(name, str) else bytes(name) for name in names)


class Node:
    """Connects at its first use, and again when the connection is lost."""

    def __init__(self, url, token):
        self._url, self._token = url, token
        self._connection = None
        self._connecting = threading.Lock()

    def connection(self, seconds):
        deadline = time.monotonic() + seconds
        if not self._connecting.acquire(timeout=seconds):
            raise RotundaError("LOST", f"{self._url} cannot be reached", "no")
        try:
            if self._connection is None or not self._connection.is_open:
                self._connection = Connection(self._url, self._token, max(0.01, deadline - time.monotonic()))
            return self._connection
        finally:
            self._connecting.release()

    def close(self):
        if self._connection is not None:
            self._connection.close()


class Lock:
    """A held lock. `version` is its fencing token: greater than that of every earlier holder."""

    def __init__(self, version, ttl, renew):
        self.version = version
        self._ttl, self._renew = ttl, renew
        self._ended = threading.Event()
        # The grant was made at some unknown moment of the wait.
        self._extend()
        threading.Thread(target=self._keep, daemon=True).start()

    def check(self):
        """Raises LOCK_LOST if the lease may have run out. Call it before each step of the work."""
        if self._ended.is_set() or time.monotonic() >= self._safe_until:
            raise RotundaError("LOCK_LOST", "the lease may have run out")

    def end(self):
        self._ended.set()

    def _extend(self):
        sent = time.monotonic()
        self._renew(self._ttl / 2)
        # The lease counts from the request, not from its answer. A tenth is left for clocks that differ.
        self._safe_until = sent + 0.9 * self._ttl
        self._renew_at = sent + self._ttl / 3

    def _keep(self):
        with suppress(RotundaError):
            while not self._ended.wait(self._renew_at - time.monotonic()):
                self._extend()
        self.end()
