// cache-manager caches results with a TTL, through Keyv.
import assert from "node:assert/strict";
import { createKeyv } from "@keyv/redis";
import { createCache } from "cache-manager";

const store = createKeyv(process.env.REDIS_URL);
const cache = createCache({ stores: [store], ttl: 60_000 });
let calls = 0;
const slow = () => cache.wrap("slow", async () => ++calls);
assert.deepEqual([await slow(), await slow()], [1, 1]);

await cache.set("a", 1);
await cache.set("b", { two: 2 }, 5_000);
assert.deepEqual(await cache.mget(["a", "b", "c"]), [1, { two: 2 }, undefined]);
await cache.mset([{ key: "m", value: 1 }, { key: "n", value: 2, ttl: 5_000 }]);
assert.deepEqual(await cache.mget(["m", "n"]), [1, 2]);
await cache.del("slow");
assert.equal(await slow(), 2);
await cache.disconnect();
