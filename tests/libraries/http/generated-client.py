"""Generates a client from a node's OpenAPI document, and calls the node with it."""
import io
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import httpx

url, password = os.environ["KVS_URL"], os.environ["KVS_PASSWORD"]
directory = tempfile.TemporaryDirectory()
root = Path(directory.name)
(root / "openapi.json").write_bytes(httpx.get(f"{url}/v1/openapi.json", auth=("", password)).raise_for_status().content)
# The default hooks only format the code.
(root / "config.json").write_text('{"post_hooks": []}')
# The generator warns about each route or schema that it has to skip.
arguments = "generate --path openapi.json --config config.json --meta none --output-path kvs_client --fail-on-warning"
subprocess.run([sys.executable, "-m", "openapi_python_client", *arguments.split()], cwd=root, check=True)
sys.path.insert(0, directory.name)

from kvs_client import AuthenticatedClient, models
from kvs_client.api.archives import get_archive, put_archive
from kvs_client.api.boards import declare_board, rank_among, submit_score
from kvs_client.api.feeds import add_feed_entry, list_feed_entries
from kvs_client.api.files import get_file, put_file
from kvs_client.api.registers import get_register, put_register
from kvs_client.api.ring import get_ring
from kvs_client.api.tables import create_table, find_table_records, put_table_record
from kvs_client.types import File

client = AuthenticatedClient(url, token=password, raise_on_unexpected_status=True)


def file(content):
    return File(io.BytesIO(content))


ring = get_ring.sync(client=client)
assert (ring.state, len(ring.members)) == (models.RingState.HEALTHY, 1), ring

# A name with a slash, a header, a nullable field, and both success statuses.
for _ in range(2):
    added = add_feed_entry.sync_detailed("match/7", client=client, body=file(b"goal"), key="k", idempotency_key="once")
    assert (added.status_code, added.parsed.eid) == (201, 1), added
added = add_feed_entry.sync_detailed("match/7", client=client, body=file(b"goal"), key="k")
assert (added.status_code, added.parsed.exists) == (200, True), added
page = list_feed_entries.sync("match/7", client=client, limit=10)
assert ([entry.value for entry in page.entries], page.next_) == (["goal"], None), page

# Bytes, a database, a response header and an error.
assert put_register.sync_detailed("r", client=client, body=file(b"\xff\x00"), db=1, for_="1h").status_code == 204
found = get_register.sync_detailed("r", client=client, db=1)
assert found.parsed.payload.read() == b"\xff\x00" and "kvs-expires-in" in found.headers, found
assert "has no value" in get_register.sync("r", client=client).error

# Enums, unions and a repeated parameter.
columns = [models.DeclaredColumn(name="points", type_=models.BoardColumnType.I64)]
assert declare_board.sync("quiz", client=client, body=models.BoardDeclaration(columns=columns)).created
for member, score in [("ann", 2**53 + 1), ("bob", [7])]:
    body = models.Submit(mode=models.SubmitMode.BEST, score=score)
    assert submit_score.sync("quiz", member, client=client, body=body).changed
page = rank_among.sync("quiz", client=client, member=["bob", "ann"])
assert [(entry.member, entry.score) for entry in page.entries] == [("ann", [2**53 + 1]), ("bob", [7])], page

# Free-form JSON.
record = {"id": 7, "team": "Arsenal"}
create_table.sync("players", client=client, body=models.TableDeclaration(key=["id"], indexes=[["team"]]))
assert put_table_record.sync("players", "7", client=client, body=models.JsonObject.from_dict(record)).added
page = find_table_records.sync("players", client=client, by="team", equal=["Arsenal"])
assert [found.record.to_dict() for found in page.records] == [record], page

# Streamed bodies, a range and a precondition.
assert put_file.sync("photos", "2026/cat.jpg", client=client, body=file(b"0123456789")).size == 10
part = get_file.sync_detailed("photos", "2026/cat.jpg", client=client, range_="bytes=2-4")
assert (part.status_code, part.parsed.payload.read()) == (206, b"234"), part
assert get_file.sync_detailed("photos", "2026/cat.jpg", client=client, if_none_match=part.headers["etag"]).status_code == 304
assert put_archive.sync("a.zip", client=client, body=file(b"zip")).size == 3
assert get_archive.sync("a.zip", client=client).payload.read() == b"zip"
