import sys
import threading

import requests
from snowplow_tracker import Emitter, SelfDescribing, SelfDescribingJson, Subject, Tracker

gateway, key, user, events = sys.argv[1:]
session = requests.Session()
session.headers["X-Write-Key"] = key
stored = threading.Semaphore(0)
emitter = Emitter(
    gateway, session=session, batch_size=5, on_success=lambda batch: stored.release(len(batch))
)
tracker = Tracker("usher", emitter, subject=Subject().set_user_id(user))
for i in range(1, int(events) + 1):
    tracker.track(SelfDescribing(SelfDescribingJson("iglu:com.example/Tick/jsonschema/1-0-0", {"i": i})))
    if i % 5 == 0:  # wait, because a retry would send all that is queued in one request
        for _ in range(5):
            stored.acquire()
