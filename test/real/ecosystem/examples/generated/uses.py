"""Uses the client that generated-client.ts has generated, through its own functions and models only."""

import base64
import io
import json
import os
import time
import unittest
from datetime import datetime, timedelta, timezone
from pathlib import Path

import httpx
from rotunda_client import Client
from rotunda_client.api.default import (
    acquire_lock,
    delete_value,
    get_bucket_properties,
    get_cluster,
    get_cluster_ring,
    get_explanation,
    get_health_ready,
    get_value,
    list_buckets,
    list_keys,
    patch_value,
    put_value,
    release_lock,
    renew_lock,
    run_transaction,
)
from rotunda_client.models import Change, Error, Transaction, TransactionCheck, TransactionKey, TransactionWrite
from rotunda_client.types import File

URL = os.environ["ROTUNDA_URL"]
client = Client(URL, raise_on_unexpected_status=True, timeout=httpx.Timeout(60))


class GeneratedClient(unittest.TestCase):
    def put(self, bucket, key, value, **options):
        answer = put_value.sync_detailed(bucket, key, client=client, body=File(io.BytesIO(value)), **options)
        self.assertEqual(answer.status_code, 204, answer.content)
        return answer

    def get(self, bucket, key):
        return get_value.sync_detailed(bucket, key, client=client)

    def test_put_get_delete(self):
        for key, value in {"a/b ü?": bytes(range(256)), "empty": b""}.items():
            self.put("values", key, value)
            self.assertEqual(self.get("values", key).parsed.payload.read(), value)
            delete_value.sync_detailed("values", key, client=client)
            self.assertEqual(self.get("values", key).parsed.error.code, "NOT_FOUND")

    def test_json_of_another_client_is_read_as_it_is(self):
        httpx.put(f"{URL}/v1/kv/values/json", json=[1]).raise_for_status()
        self.assertEqual(self.get("values", "json").parsed.payload.read(), b"[1]")

    def test_conflict(self):
        self.put("carts", "k", b"milk")
        self.put("carts", "k", b"eggs")
        conflict = self.get("carts", "k")
        self.assertEqual(conflict.status_code, 300)
        values = sorted(base64.b64decode(version.value) for version in conflict.parsed.versions)
        self.put("carts", "k", b" ".join(values), rotunda_context=conflict.parsed.context)
        self.assertEqual(self.get("carts", "k").parsed.payload.read(), b"eggs milk")

    def test_switches_and_quorums(self):
        for value, w in [(b"1", "all"), (b"2", "1")]:
            self.put("set", "k", value, replace=True, w=w, ttl="none")
        self.assertEqual(self.get("set", "k").parsed.payload.read(), b"2")

    def test_changes(self):
        """generated-client.ts compares what these store."""
        for at, call in enumerate(json.loads(Path("changes.json").read_text("utf-8"))):
            body = Change.from_dict(call["change"])
            answer = patch_value.sync_detailed("changes", str(at), client=client, body=body, ttl=call.get("ttl"))
            self.assertEqual(answer.status_code, 204, answer.content)

    def test_plain_dict_is_not_sent_as_a_touch(self):
        self.put("dicts", "k", b"{}", ttl="60")
        with self.assertRaises(AttributeError):
            patch_value.sync_detailed("dicts", "k", client=client, body={"set": {"n": 1}}, ttl="60")

    def test_only_a_key_with_a_history_has_a_context(self):
        self.assertNotIn("Rotunda-Context", self.get("gone", "k").headers)
        self.put("gone", "k", b"1")
        delete_value.sync_detailed("gone", "k", client=client)
        self.assertIn("Rotunda-Context", self.get("gone", "k").headers)

    def test_lock(self):
        grant = acquire_lock.sync("jobs", "k", client=client, ttl=600)
        self.assertEqual(acquire_lock.sync("jobs", "k", client=client).error.code, "LOCK_HELD")
        self.assertEqual(renew_lock.sync("jobs", "k", client=client, lease=grant.lease).version, grant.version)
        self.assertEqual(release_lock.sync_detailed("jobs", "k", client=client, lease=grant.lease).status_code, 204)

    def test_expiry(self):
        def expiry():
            return datetime.fromisoformat(self.get("codes", "k").headers["Rotunda-Expires"])

        end = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(hours=1)
        self.put("codes", "k", b"1", expires_at=end)
        self.assertEqual(expiry(), end)
        patch_value.sync_detailed("codes", "k", client=client, ttl="7200")
        self.assertGreater(expiry(), end + timedelta(minutes=30))
        self.put("codes", "brief", b"1", ttl=0.05)
        deadline = time.monotonic() + 30
        while self.get("codes", "brief").status_code != 404:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.02)

    def test_listing(self):
        keys = [f"a +{number}" for number in range(5)]
        for key in [*keys, "b"]:
            self.put("listed", key, b"1")
        listed, options = [], {"prefix": "a +", "limit": 2}
        while options.get("cursor", "") is not None:
            page = list_keys.sync("listed", client=client, **options)
            listed += page.keys
            options["cursor"] = page.cursor
        self.assertEqual(listed, keys)

    def test_refusal(self):
        error = put_value.sync("values", "k", client=client, body=File(io.BytesIO(b"1")), rotunda_context="bad")
        self.assertIsInstance(error, Error)
        self.assertEqual(error.error.code, "BAD_CONTEXT")

    def test_other_answers_fit_their_models(self):
        self.put("other", "k", b"1")
        for operation, path in [
            (get_health_ready, []),
            (list_buckets, []),
            (get_bucket_properties, ["other"]),
            (get_cluster, []),
            (get_cluster_ring, []),
            (get_explanation, ["other", "k"]),
        ]:
            with self.subTest(operation.__name__):
                self.assertEqual(operation.sync_detailed(*path, client=client).status_code, 200)

    def test_transactions(self):
        name = {"bucket": "users", "key": "ann"}
        create = Transaction(checks=[TransactionCheck(version=None, **name)], writes=[TransactionWrite(value="AP8=", **name)])
        [written] = run_transaction.sync(client=client, body=create).written
        self.assertEqual(run_transaction.sync(client=client, body=create).error.failed[0].key, "ann")
        [read] = run_transaction.sync(client=client, body=Transaction(reads=[TransactionKey(**name)])).values
        self.assertEqual((read.version, read.value), (written.version, "AP8="))


if __name__ == "__main__":
    unittest.main()
