// Runs all tests in one process, one at a time, because they share a cluster and some kill its nodes.

import { test } from "node:test";
import { cluster } from "./fixture.js";
import "./cases.js";
import "./data.js";
import "./leagues.js";
import "./transactions.js";
import "./recipes.js";
import "./prizes.js";
import "./live.js";
import "./sharing.js";
import "./routing.js";
import "./failures.js";
import "./uploads.js";
import "./browser.js";

test("the cluster stops", () => cluster.stop());

setTimeout(() => {
  console.error("a test hangs, or the client keeps the process alive");
  process.exit(1);
}, 900_000).unref();
