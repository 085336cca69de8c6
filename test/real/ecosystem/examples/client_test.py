"""The client in examples/python against the nodes in ROTUNDA_NODES: [{"url": …, "pid": …}, …]. It stops and kills them one by one, so the order of the tests matters."""

import json
import os
import signal
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import msgpack
from rotunda import Rotunda, RotundaError
from websockets.exceptions import ConnectionClosed
from websockets.sync.server import serve

NODES = json.loads(os.environ["ROTUNDA_NODES"])


def url(place):
    return NODES[place]["url"].replace("http", "ws")


class Client(unittest.TestCase):
    def setUp(self):
        self.db = Rotunda(url(0), timeout=30)
        self.addCleanup(self.db.close)

    def fails(self, code, written, call):
        with self.assertRaises(RotundaError) as caught:
            call()
        self.assertEqual((caught.exception.code, caught.exception.written), (code, written))

    def test_1_values(self):
        db = self.db
        self.assertEqual(db.get("b", "k"), ([], None, False))
        first = db.put("b", "k", b"1")
        second = db.put("b", "k", b"2", context=first)
        self.assertEqual(db.get("b", "k").values, [b"2"])
        db.put("b", "k", b"3", context=first)
        both = db.get("b", "k")
        self.assertEqual(sorted(both.values), [b"2", b"3"])
        db.update("b", "k", lambda siblings: b"+".join(sorted(siblings)))
        self.assertEqual(db.get("b", "k").values, [b"2+3"])
        db.delete("b", "k", context=second)
        self.assertEqual(db.get("b", "k").values, [b"2+3"])
        db.put("b", "k", b"", replace=True)
        self.assertEqual(db.get("b", "k").values, [b""])
        db.delete("b", "k")
        self.assertEqual(db.get("b", "k").values, [])

    def test_2_errors(self):
        db = self.db
        self.fails("BAD_CONTEXT", "no", lambda: db.put("b", "k", b"", context="nonsense"))
        self.fails("TOO_LARGE", "no", lambda: db.put("b", "k", bytes(2**20 + 1)))
        self.fails("TOO_LARGE", "no", lambda: db.put("b", "k", bytes(2**23)))
        self.fails("BAD_KEY", None, lambda: db.get("b", ""))
        self.assertEqual(db.get("b", "k").values, [])

    def test_3_many_threads_and_pages(self):
        def work(number):
            key = f"key {number:04}"
            self.db.put("many", key, str(number).encode())
            return key, self.db.get("many", key).values

        with ThreadPoolExecutor(32) as pool:
            done = list(pool.map(work, range(1100)))
        self.assertEqual(done, [(f"key {number:04}", [str(number).encode()]) for number in range(1100)])
        self.assertEqual(list(self.db.keys("many")), [key for key, _ in done])
        self.assertEqual(list(self.db.keys("many", "key 10")), [key for key, _ in done[1000:1100]])
        self.assertEqual(list(self.db.keys("none")), [])

    def test_3_transactions(self):
        db, accounts = self.db, ["a", "b", "c"]

        def transfer(source, target):
            def work(tx):
                tx.set("bank", source, b"%d" % (int(tx.get("bank", source)) - 1))
                tx.set("bank", target.encode(), b"%d" % (int(tx.get("bank", target)) + 2))

            db.transaction(work)

        def fail(tx):
            tx.delete("bank", "a")
            self.assertIsNone(tx.get("bank", b"a"))
            raise KeyError(tx.get("bank", "b"), tx.get("bank", "c"))

        db.transaction(lambda tx: [tx.set("bank", name, b"0") for name in accounts])
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(transfer, accounts * 4, ["b", "c", "a"] * 4))
        self.assertRaises(KeyError, db.transaction, fail)
        self.assertEqual(db.transaction(lambda tx: [tx.get("bank", name) for name in accounts]), [b"4"] * 3)

    def test_4_a_transaction_is_repeated_under_its_name_until_its_fate_is_known(self):
        db, requests = self.scripted(None, {"code": "TRANSACTION_CONFLICT", "written": "no"}, {"status": "committed"})
        db.transaction(lambda tx: tx.delete("b", "k"))
        first, repeat, rerun = [request["operation"] for request in requests]
        self.assertTrue(first == repeat != rerun)
        self.assertEqual(["age" in request for request in requests], [False, True, False])

    def test_4_an_error_from_reads_that_do_not_fit_runs_the_transaction_again(self):
        one, two = ({"status": "value", "version": number, "value": b"%d" % number} for number in (1, 2))
        db, _ = self.scripted(one, two, {"code": "CONDITION_FAILED"}, two, two, {"status": "snapshot"})
        db.transaction(lambda tx: self.assertEqual(tx.get("b", "x"), tx.get("b", "y")))

    def scripted(self, *answers, **options):
        """A mock node that gives these answers, and hangs up for None. Returns its client, and the requests with their times."""
        script, requests = iter(answers), []

        def talk(socket):
            socket.send(msgpack.packb({"op": "hello", "maxFrameBytes": 1000}))
            with suppress(ConnectionClosed):
                for frame in socket:
                    requests.append(msgpack.unpackb(frame) | {"at": time.monotonic()})
                    if (answer := next(script)) is None:
                        return
                    socket.send(msgpack.packb({"id": requests[-1]["id"], "status": "error", "message": ""} | answer))

        server = serve(talk, "127.0.0.1", 0, subprotocols=["rotunda.v1"])
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        db = Rotunda(f"ws://127.0.0.1:{server.socket.getsockname()[1]}", timeout=30, **options)
        self.addCleanup(db.close)
        return db, requests

    def test_4_retries_keep_their_idempotency_key_and_wait_as_told(self):
        overloaded = {"code": "OVERLOADED", "written": "no", "retryAfterSeconds": 1}
        db, requests = self.scripted(None, overloaded, {"code": "FORBIDDEN", "written": "no"})
        self.fails("FORBIDDEN", "maybe", lambda: db.put("b", "k", b"x"))
        self.assertEqual(len({request["operation"] for request in requests}), 1)
        self.assertGreaterEqual(requests[2]["at"] - requests[1]["at"], 1)

    def test_4_each_connection_shows_the_token_first(self):
        db, requests = self.scripted({"status": "ok"}, None, {"code": "UNAUTHENTICATED"}, token="secret")
        self.fails("UNAUTHENTICATED", None, lambda: db.get("b", "k"))
        self.assertEqual([request.get("token") for request in requests], ["secret", None, "secret"])

    def test_5_a_refused_renewal_loses_the_lock(self):
        granted = {"status": "ok", "version": 1}
        db, requests = self.scripted(granted, granted, {"code": "LOCK_LOST"}, granted)
        with self.assertRaisesRegex(RotundaError, "LOCK_LOST"), db.lock("jobs", "k", ttl=4) as lock:
            while True:
                lock.check()
                time.sleep(0.05)
        self.assertEqual([request["op"] for request in requests], ["lock.acquire", "lock.renew", "lock.renew", "lock.release"])

    def test_6_a_lock_outlasts_its_lease_and_a_frozen_node(self):
        self.addCleanup(os.kill, NODES[1]["pid"], signal.SIGCONT)
        with Rotunda([url(1), url(0)], timeout=30) as db, db.lock("jobs", "k", ttl=10) as first:
            os.kill(NODES[1]["pid"], signal.SIGSTOP)
            with self.assertRaisesRegex(RotundaError, "LOCK_HELD"), self.db.lock("jobs", "k", wait=11):
                pass
        with self.db.lock("jobs", "k") as second:
            self.assertGreater(second.version, first.version)

    def test_7_no_write_fails_or_doubles_when_a_node_is_killed(self):
        def write(number):
            if number == 100:
                os.kill(NODES[2]["pid"], signal.SIGKILL)
            db.put("kill", str(number), b"x")

        with Rotunda([url(2), url(0)], timeout=30) as db, ThreadPoolExecutor(16) as pool:
            list(pool.map(write, range(300)))
            left = list(pool.map(lambda number: db.get("kill", str(number)).values, range(300)))
        self.assertEqual(left, [[b"x"]] * 300)

    def test_8_a_call_ends_when_no_node_answers(self):
        with Rotunda(url(2), timeout=0.5) as db:
            self.fails("LOST", "no", lambda: db.put("b", "k", b"x"))
            self.fails("LOST", None, lambda: db.get("b", "k"))


unittest.main()
