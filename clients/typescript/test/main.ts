// Runs all tests in one process, one at a time, because they share a cluster and some kill its nodes.

import { test } from "node:test";
import { cluster } from "./fixture.ts";
import "./cases.ts";
import "./data.ts";
import "./leagues.ts";
import "./transactions.ts";
import "./recipes.ts";
import "./prizes.ts";
import "./live.ts";
import "./sharing.ts";
import "./routing.ts";
import "./failures.ts";
import "./uploads.ts";
import "./browser.ts";

test("the cluster stops", () => cluster.stop());

setTimeout(() => {
  console.error("a test hangs, or the client keeps the process alive");
  process.exit(1);
}, 900_000).unref();
