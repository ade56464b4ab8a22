"""Uses redis-py and Django with their default settings. See internal/dev/scripts/redis-clients.sh."""

import os
import sys
import threading
import time
import uuid

import django
import redis
from django.conf import settings
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

URLS = [f"redis://{address}" for address in sys.argv[1:3]]
A, B = map(redis.Redis.from_url, URLS)
SENTINEL = redis.Sentinel([(host, int(port)) for host, port in (address.rsplit(":", 1) for address in sys.argv[1:])])
MASTER, REPLICA = SENTINEL.master_for("mymaster"), SENTINEL.slave_for("mymaster")
# Django has had a backend of its own since version 4.
BACKEND = "django.core.cache.backends.redis.RedisCache" if django.VERSION >= (4,) else "django_redis.cache.RedisCache"


def use_client(key):
    with A.pipeline() as transaction:
        transaction.watch(key)
        transaction.multi()
        assert transaction.hset(key, "name", "Ada").hincrby(key, "visits", 2).execute() == [1, 2]
    assert B.hgetall(key) == {b"name": b"Ada", b"visits": b"2"}
    assert B.info()["role"] == "master"
    with B.pubsub() as subscriber:
        subscriber.subscribe(key)
        assert subscriber.get_message(timeout=5)["type"] == "subscribe"
        A.publish(key, "hello")
        assert subscriber.get_message(timeout=5)["data"] == b"hello"


def use_sentinel(key):
    assert MASTER.set(key, "value", ex=3600)
    assert REPLICA.get(key) == b"value"
    assert MASTER.role() == [b"master", 0, []]


def use_lock(key):
    with A.lock(key, timeout=60, blocking_timeout=5) as lock:
        assert not B.lock(key).acquire(blocking=False), "the lock has two holders"
        lock.reacquire()
        lock.extend(3600)
        assert B.ttl(key) > 60
    assert B.lock(key).acquire(blocking=False)


def use_cache(key):
    a, b = caches["default"], caches["other"]
    a.set_many({key: 1, key + "-list": [2]})
    assert not b.add(key, 5)
    assert b.incr(key, 2) == 3
    assert b.touch(key, None)
    assert a.get_many([key, key + "-list", "absent"]) == {key: 3, key + "-list": [2]}
    a.delete_many([key, key + "-list"])
    assert key not in b


def use_sessions(user):
    session = SessionStore()
    session["user"] = user
    session.save()
    session.cycle_key()
    key = session.cache_key
    assert SessionStore(session.session_key)["user"] == user
    assert key in caches["other"]
    session.flush()
    assert key not in caches["other"]


def repeat(name, check):
    while True:
        began, outcome = time.monotonic(), "ok"
        try:
            check(uuid.uuid4().hex)
        except Exception as error:
            outcome = f"{type(error).__name__} {str(error)!r}"
        os.write(sys.stdout.fileno(), f"{name}\t{1000 * (time.monotonic() - began):.0f}\t{outcome}\n".encode())
        time.sleep(0.1)


def main():
    default, other = ({"BACKEND": BACKEND, "LOCATION": url} for url in URLS)
    settings.configure(SECRET_KEY="test", CACHES={"default": default, "other": other})
    checks = {
        "redis-py/lock": use_lock, "sentinel/redis-py": use_sentinel,
        "django/cache": use_cache, "django/sessions": use_sessions,
    }
    for check in checks.items():
        threading.Thread(target=repeat, args=check, daemon=True).start()
    repeat("redis-py", use_client)


if __name__ == "__main__":
    main()
