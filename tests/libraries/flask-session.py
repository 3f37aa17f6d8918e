"""Flask-Session stores Flask's sessions."""

import os

from flask import Flask, session
from flask_session import Session
from redis import Redis

redis = Redis.from_url(os.environ["REDIS_URL"])
app = Flask(__name__)
app.config.update(SESSION_TYPE="redis", SESSION_REDIS=redis)
Session(app)


@app.get("/login/<name>")
def login(name):
    session["name"] = name
    return ""


@app.get("/logout")
def logout():
    session.clear()
    return ""


@app.get("/")
def whoami():
    return session.get("name", "nobody")


ada, bob = app.test_client(), app.test_client()
ada.get("/login/ada")
bob.get("/login/bob")
assert (ada.get("/").text, bob.get("/").text) == ("ada", "bob")
ada.get("/logout")
assert (ada.get("/").text, bob.get("/").text) == ("nobody", "bob")
