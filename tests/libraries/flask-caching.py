"""Flask-Caching caches the results of views and functions."""

import os

from flask import Flask
from flask_caching import Cache

app = Flask(__name__)
config = {"CACHE_TYPE": "RedisCache", "CACHE_REDIS_URL": os.environ["REDIS_URL"]}
cache = Cache(app, config=config)
calls = []


@app.get("/")
@cache.cached(timeout=60)
def view():
    calls.append("view")
    return "seen"


@cache.memoize(60)
def double(n):
    calls.append(n)
    return 2 * n


browser = app.test_client()
assert [browser.get("/").text for _ in range(2)] == ["seen", "seen"]
with app.app_context():
    assert [double(n) for n in (1, 1, 2)] == [2, 2, 4]
    assert calls == ["view", 1, 2]
    cache.delete_memoized(double, 1)
    assert [double(n) for n in (1, 2)] == [2, 4]
    assert calls == ["view", 1, 2, 1]

    cache.set_many({"a": "A", "b": {"n": 1}}, timeout=60)
    assert cache.get_many("a", "b", "c") == ["A", {"n": 1}, None]
    assert not cache.add("a", 1)
    assert cache.delete("a") and not cache.has("a")
