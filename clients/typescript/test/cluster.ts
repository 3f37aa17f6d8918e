// Real nodes on loopback, from the binary in KVS_BIN.

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

export const PASSWORD = "the-password-of-the-tests";
export const TOKEN_KEY = "the-token-key-of-the-tests-0123456789";
const BINARY = process.env.KVS_BIN ?? "kvs";
/** Linux routes all of 127.0.0.0/8. On an address of its own, a node finds its ports free when it restarts. */
const HOST =
  process.platform === "linux" ? `127.${1 + ((process.pid >> 8) % 254)}.${process.pid % 256}.1` : "127.0.0.1";

export const run = promisify(execFile);

/** Repeats `check` until it doesn't throw, for up to two minutes. */
export async function eventually<T>(check: () => T | Promise<T>): Promise<T> {
  for (const deadline = Date.now() + 120_000; ; await setTimeout(50)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** Waits until a process prints `pattern`, and returns the groups. */
export function printed(child: ChildProcess, pattern: RegExp): Promise<string[]> {
  return new Promise((resolve, reject) => {
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream?.on("data", (chunk: Buffer) => {
        output = output.slice(-10_000) + chunk;
        const match = pattern.exec(output);
        if (match) resolve(match.slice(1));
      });
    }
    child.on("error", reject).on("close", () => reject(new Error(`the process exited: ${output}`)));
  });
}

interface Node {
  process: ChildProcess;
  resp: string;
  http: string;
  rpc: string;
}

export class Cluster {
  readonly directory = mkdtempSync(join(tmpdir(), "kvs-client-"));
  readonly #nodes: Node[] = [];

  static async start(size: 1 | 3): Promise<Cluster> {
    const cluster = new Cluster();
    process.on("exit", () => {
      for (const node of cluster.#nodes) node.process.kill("SIGKILL");
      rmSync(cluster.directory, { recursive: true, force: true, maxRetries: 5 });
    });
    writeFileSync(join(cluster.directory, "password"), PASSWORD, { mode: 0o600 });
    writeFileSync(join(cluster.directory, "token.key"), `${TOKEN_KEY}\n`, { mode: 0o600 });
    await cluster.#spawn(0, ["--buckets=16", `--quorum=${size === 1 ? "1,1,1" : "3,2,2"}`]);
    for (let index = 1; index < size; index++) await cluster.#spawn(index, [`--join=${cluster.#nodes[0]?.rpc}`]);
    if (size > 1) await cluster.#healthy();
    return cluster;
  }

  get urls(): string[] {
    return this.#nodes.map((node) => `http://${node.http}`);
  }

  /** Kills or freezes the node at `url`, runs `action`, and brings the node back. */
  async without(url: string | undefined, signal: "SIGKILL" | "SIGSTOP", action: () => Promise<void>): Promise<void> {
    const index = this.urls.indexOf(url ?? "");
    const child = this.#nodes[index]?.process;
    if (!child) throw new Error(`no node has the address ${url}`);
    child.kill(signal);
    if (signal === "SIGKILL") await once(child, "exit");
    try {
      await action();
    } finally {
      if (signal === "SIGKILL") await this.#spawn(index, []);
      else child.kill("SIGCONT");
      await this.#healthy();
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.process.kill("SIGKILL") && once(node.process, "exit")));
  }

  async #spawn(index: number, flags: string[]): Promise<void> {
    const any = `${HOST}:0`;
    const { resp = any, http = any, rpc = any } = this.#nodes[index] ?? {};
    const settings = `--node-name=n${index} --data-dir=n${index} --memory=512MiB --password-file=password --token-key-file=token.key`;
    const addresses = [`--resp-addr=${resp}`, `--http-addr=${http}`, `--rpc-addr=${rpc}`];
    const node = {
      process: spawn(BINARY, ["serve", ...settings.split(" "), ...addresses, ...flags], { cwd: this.directory }),
      resp,
      http,
      rpc,
    };
    this.#nodes[index] = node;
    [node.resp = "", node.http = "", node.rpc = ""] = await printed(
      node.process,
      /protocol on (\S+), HTTP on (\S+), nodes on (\S+)\n/,
    );
  }

  async #healthy(): Promise<void> {
    for (const { resp } of this.#nodes) {
      await eventually(async () => {
        const { stdout } = await run(BINARY, ["ring", "status", `--connect=${resp}`, "--password-file=password"], {
          cwd: this.directory,
        });
        if (!/safe to stop +yes/.test(stdout)) throw new Error(stdout);
      });
    }
  }
}
