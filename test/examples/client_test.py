"""The client in examples/python against the nodes in ROTUNDA_NODES: [{"url": …, "pid": …}, …]. It stops and kills them one by one, so the order of the tests matters."""

import json
import os
import signal
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor

from rotunda import Rotunda, RotundaError

NODES = json.loads(os.environ["ROTUNDA_NODES"])


def url(place):
    return NODES[place]["url"].replace("http", "ws")


class Client(unittest.TestCase):
    def setUp(self):
        self.db = Rotunda(url(0))
        self.addCleanup(self.db.close)

    def fails(self, code, written, call):
        with self.assertRaises(RotundaError) as caught:
            call()
        self.assertEqual((caught.exception.code, caught.exception.written), (code, written))

    def test_1_values(self):
        db = self.db
        self.assertEqual(db.get("b", "k"), ([], None))
        first = db.put("b", "k", b"1")
        second = db.put("b", "k", b"2", context=first)
        self.assertEqual(db.get("b", "k").values, [b"2"])
        db.put("b", "k", b"3", context=first)
        both = db.get("b", "k")
        self.assertEqual(sorted(both.values), [b"2", b"3"])
        db.put("b", "k", b"2+3", context=both.context)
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
        self.fails("TOO_LARGE", "no", lambda: db.put("b", "k", bytes(db.hello["maxValueBytes"] + 1)))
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

    def test_4_a_node_that_stops_leaves_nothing_in_doubt(self):
        stopping = Rotunda(url(2))
        failures = []

        def write(number):
            operation = uuid.uuid4().hex
            if number == 200:
                os.kill(NODES[2]["pid"], signal.SIGTERM)
            try:
                stopping.put("stop", str(number), b"x", operation=operation)
            except RotundaError as error:
                failures.append((error.code, error.written))
                self.db.put("stop", str(number), b"x", operation=operation)

        with ThreadPoolExecutor(16) as pool:
            list(pool.map(write, range(1000)))
            left = list(pool.map(lambda number: self.db.get("stop", str(number)).values, range(1000)))
        self.assertEqual(set(failures), {("LOST", "no")})
        self.assertEqual(left, [[b"x"]] * 1000)

    def test_5_a_node_that_is_silent_or_killed(self):
        stuck = Rotunda(url(1), timeout=1.0)
        with ThreadPoolExecutor(1) as pool:
            os.kill(NODES[1]["pid"], signal.SIGSTOP)
            began = time.monotonic()
            self.fails("TIMEOUT", "maybe", lambda: stuck.put("b", "k", b"x"))
            self.assertLess(time.monotonic() - began, 3)
            waiting = pool.submit(self.fails, "LOST", "maybe", lambda: stuck.put("b", "k", b"x"))
            time.sleep(0.2)
            os.kill(NODES[1]["pid"], signal.SIGKILL)
            waiting.result()
        self.fails("LOST", "maybe", lambda: stuck.put("b", "k", b"x"))
        self.fails("LOST", None, lambda: stuck.get("b", "k"))
        # After this read the last node knows that it is alone, and begins no write.
        self.fails("QUORUM_UNMET", None, lambda: self.db.get("b", "k"))
        self.fails("QUORUM_UNMET", "no", lambda: self.db.put("b", "k", b"x"))


unittest.main()
