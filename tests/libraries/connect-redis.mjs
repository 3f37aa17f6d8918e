// connect-redis stores Express sessions.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { RedisStore } from "connect-redis";
import session from "express-session";
import { createClient } from "redis";

const client = await createClient({ url: process.env.REDIS_URL }).connect();
const store = new RedisStore({ client });
const cookie = { maxAge: 3_600_000 };
const sessions = session({ store, cookie, secret: "of a test", resave: false, saveUninitialized: false });

const server = createServer((request, response) =>
  sessions(request, response, () => {
    const [, path, name] = request.url.split("/");
    if (path === "login") request.session.name = name;
    if (path === "logout") request.session.destroy();
    response.end(request.session?.name ?? "nobody");
  }),
);
await new Promise((listening) => server.listen(0, "127.0.0.1", listening));
const get = (path, cookie = "") =>
  fetch(`http://127.0.0.1:${server.address().port}/${path}`, { headers: { cookie } });
const login = async (name) => (await get(`login/${name}`)).headers.get("set-cookie").split(";")[0];
const whoami = async (cookie) => (await get("", cookie)).text();

const names = Array.from({ length: 50 }, (_, n) => `visitor${n + 10}`);
const cookies = await Promise.all(names.map(login));
assert.deepEqual(await Promise.all(cookies.map(whoami)), names);
await get("logout", cookies[0]);
assert.equal(await whoami(cookies[0]), "nobody");
assert.equal(await whoami(cookies[1]), names[1]);

server.close();
await client.close();
