// Keyv stores values in separate namespaces.
import assert from "node:assert/strict";
import KeyvRedis from "@keyv/redis";
import Keyv from "keyv";

// Without a listener for `error`, a failed call throws.
const open = (namespace) => new Keyv(new KeyvRedis(process.env.REDIS_URL), { namespace });
const [users, posts] = [open("users"), open("posts")];

await Promise.all(Array.from({ length: 100 }, (_, n) => users.set(`${n}`, { n }, 60_000)));
await posts.set("a", "A");
await posts.set("b", "B", 60_000);
assert.deepEqual(await posts.get(["a", "b", "c"]), ["A", "B", undefined]);
await posts.setMany([{ key: "m", value: 1 }, { key: "n", value: 2, ttl: 60_000 }]);
assert.deepEqual(await posts.getMany(["m", "n"]), [1, 2]);
assert.equal(await posts.delete("a"), true);
assert.deepEqual([await users.has("a"), await users.has("7")], [false, true]);
await Promise.all([users, posts].map((keyv) => keyv.disconnect()));
