// node-redis searches hashes with its RediSearch commands.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { createClient } from "redis";

for (const RESP of [2, 3]) {
  const client = await createClient({ url: process.env.REDIS_URL, RESP }).connect();
  const [name, prefix] = [`js${RESP}`, `js${RESP}:`];
  await client.hSet(prefix + "7", { name: "Bukayo Saka", team: "Arsenal", goals: "58" });
  const schema = { name: "TEXT", team: { type: "TAG", SORTABLE: true }, goals: "NUMERIC" };
  const options = { ON: "HASH", PREFIX: prefix };
  assert.equal(await client.ft.create(name, schema, options), "OK");
  await assert.rejects(client.ft.create(name, schema, options), { message: "Index already exists" });
  await client.hSet(prefix + "8", { name: "Martin Odegaard", team: "Arsenal", goals: "35" });

  // On a cluster, a hash becomes searchable after a second or two.
  const sorted = { SORTBY: { BY: "goals", DIRECTION: "DESC" }, LIMIT: { from: 0, size: 5 } };
  let found;
  do {
    await setTimeout(50);
    found = await client.ft.search(name, "@team:{arsenal}", sorted);
  } while (found.total < 2);
  assert.deepEqual(found.documents.map((it) => it.id), [prefix + "7", prefix + "8"]);
  assert.equal(found.documents[0].value.name, "Bukayo Saka");

  const info = await client.ft.info(name);
  assert.deepEqual([info.index_name, Number(info.num_docs)], [name, 2]);
  assert.ok([...(await client.ft._list())].includes(name));
  assert.equal(await client.ft.dropIndex(name, { DD: true }), "OK");
  assert.equal(await client.exists(prefix + "7"), 0);
  await client.close();
}
