"""redis-py searches hashes with its RediSearch commands."""

import os
import time

import redis
from redis.commands.search.field import NumericField, TagField, TextField
from redis.commands.search.index_definition import IndexDefinition, IndexType
from redis.commands.search.query import NumericFilter, Query

FIELDS = [TextField("name", weight=2.0), TagField("teams", as_name="team"), NumericField("goals")]


def until(look):
    """On a cluster, a hash becomes searchable after a second or two."""
    end = time.monotonic() + 60
    while True:
        found = look()
        if found or time.monotonic() > end:
            return found
        time.sleep(0.05)


def read(found):
    """Returns the total, and each hit with its name. With RESP3, redis-py returns the raw reply."""
    if isinstance(found, dict):
        hashes = [(it["id"], it.get("extra_attributes")) for it in found["results"]]
        return found["total_results"], hashes
    return found.total, [(doc.id, vars(doc)) for doc in found.docs]


for protocol in (2, 3):
    # A long timeout, because the machine may be busy.
    options = {"protocol": protocol, "decode_responses": True, "socket_timeout": 60}
    client = redis.Redis.from_url(os.environ["REDIS_URL"], **options)
    prefix = f"py{protocol}:"
    index = client.ft(f"py{protocol}")
    try:
        index.info()
        raise AssertionError("there is an index")
    except redis.ResponseError as error:
        assert "Unknown index name" in str(error)
    saka = {"name": "Bukayo Saka", "teams": "Arsenal,England", "goals": 58}
    client.hset(prefix + "7", mapping=saka)
    definition = IndexDefinition(prefix=[prefix], index_type=IndexType.HASH)
    assert index.create_index(FIELDS, definition=definition) == "OK"
    client.hset(prefix + "8", mapping={"name": "Martin Odegaard", "teams": "Arsenal", "goals": 35})

    arsenal = Query("@team:{arsenal}").sort_by("goals").with_scores()
    total, hashes = until(lambda: (it := read(index.search(arsenal)))[0] == 2 and it)
    assert [name for name, _ in hashes] == [prefix + "8", prefix + "7"]
    assert (hashes[1][1]["name"], hashes[1][1]["teams"]) == ("Bukayo Saka", "Arsenal,England")
    many = Query("saka | odegaard").add_filter(NumericFilter("goals", 50, NumericFilter.INF))
    total, hashes = read(index.search(many.return_field("goals", as_field="all")))
    assert (total, hashes[0][1]["all"]) == (1, "58")
    named = Query("$who").no_content().dialect(2)
    assert read(index.search(named, query_params={"who": "saka"}))[1][0][0] == prefix + "7"

    info = index.info()
    assert int(info["num_docs"]) == 2 and info["index_name"] == f"py{protocol}"
    assert "team" in str(info["attributes"][1]), info
    assert f"py{protocol}" in client.execute_command("FT._LIST")
    assert index.dropindex(delete_documents=protocol == 3) == "OK"
    assert client.exists(prefix + "7") == (protocol == 2)
