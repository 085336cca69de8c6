"""Two people write one list concurrently, and a reader merges the siblings.

python shopping.py ws://127.0.0.1:7400 ws://127.0.0.1:7401
"""

import sys

from rotunda import Rotunda

with Rotunda(sys.argv[1:]) as db:
    db.put("lists", "party", b"bread", replace=True)
    seen = db.get("lists", "party")

    db.put("lists", "party", b"bread, olives", context=seen.context)
    db.put("lists", "party", b"bread, lemons", context=seen.context)

    both = db.get("lists", "party")
    print("two versions:", sorted(both.values))

    # A union suits a list that only grows. It would bring a removed item back: see docs/develop/client.md, "Merging".
    items = {item for value in both.values for item in value.split(b", ")}
    db.put("lists", "party", b", ".join(sorted(items)), context=both.context)
    print("reconciled:", db.get("lists", "party").values)
