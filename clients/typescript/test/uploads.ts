// Large uploads, against servers that discard them.

import assert from "node:assert/strict";
import { openAsBlob, truncateSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { client, cluster, fails, serve } from "./fixture.ts";

/** Returns the size of all buffers that are in use. The second GC waits until the first has freed its buffers. */
function bufferBytes(): number {
  setFlagsFromString("--expose-gc");
  runInNewContext("gc(); gc()");
  return process.memoryUsage().arrayBuffers;
}

test("an upload doesn't keep its file in memory", async (t) => {
  const [path, size] = [`${cluster.directory}/sparse`, 64 << 20];
  writeFileSync(path, "");
  truncateSync(path, size);
  const before = bufferBytes();
  let growth = Infinity;
  const url = await serve(t, (from, to) =>
    from.resume().on("end", () => {
      growth = bufferBytes() - before;
      to.end("{}");
    }),
  );
  const files = client({ nodes: [url] }).files("d");
  await files.put("f", await openAsBlob(path));
  assert(growth < size / 2, `${growth} bytes are in memory`);
});

test("a redirected upload has changed nothing", async (t) => {
  const url = await serve(t, (from, to) => from.resume().on("end", () => to.writeHead(308, { location: "/" }).end()));
  const files = client({ nodes: [url], attemptTimeoutMs: 120_000 }).files("d");
  assert.match((await fails(files.put("f", new Uint8Array(2 << 20)), "unavailable")).message, /final address/);
});
