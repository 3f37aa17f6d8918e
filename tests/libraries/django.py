"""Django stores its sessions and its cache."""

import os

import django
from django.conf import settings
from django.core.cache import cache
from django.http import JsonResponse
from django.test import Client
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["*"],
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.redis.RedisCache",
            "LOCATION": os.environ["REDIS_URL"],
        }
    },
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="of a test",
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)
django.setup()


def login(request, name):
    request.session.cycle_key()
    request.session["name"] = name
    request.session.set_expiry(3600)
    return JsonResponse({})


def whoami(request):
    return JsonResponse({"name": request.session.get("name")})


def logout(request):
    request.session.flush()
    return JsonResponse({})


urlpatterns = [path("login/<name>", login), path("logout", logout), path("", whoami)]

ada, bob = Client(), Client()
for browser, name in [(ada, "ada"), (bob, "bob")]:
    browser.get(f"/login/{name}")
ada.get("/logout")
assert ada.get("/").json() == {"name": None}
assert bob.get("/").json() == {"name": "bob"}

assert cache.add("a", 1) and not cache.add("a", 2)
cache.set("b", [2], timeout=60)
assert cache.get_many(["a", "b", "d"]) == {"a": 1, "b": [2]}
assert cache.incr("a", 5) == 6
assert cache.get_or_set("e", lambda: "new") == "new"
assert cache.touch("b", 0) and "b" not in cache
cache.set_many({"m": 1, "n": 2}, timeout=60)
assert cache.get_many(["m", "n"]) == {"m": 1, "n": 2}
page = {f"row/{n}": n for n in range(100)}
cache.set_many(page, timeout=60)
assert cache.get_many(page) == page
cache.touch("a", None)
cache.delete_many(["a", "none"])
assert cache.get("a") is None
