import type { KvsError } from "./error.js";
import type { ServerEvent, Topic } from "./events.js";
import { Inbox } from "./inbox.js";
import { follow } from "./streams.js";
import type { Transport } from "./transport.js";

export interface LiveOptions {
  /** Closes the live object. */
  signal?: AbortSignal | undefined;
}

/** Computes the state after an event. It returns a new object, or `state` if nothing has changed. */
export type Reducer<State> = (state: State, event: ServerEvent, signal: AbortSignal) => State | Promise<State>;

/**
 * A view that keeps itself current, and reconnects to any node until it is closed.
 *
 * ```ts
 * for await (const { entries } of kvs.board("cup").live({ top: 10 })) console.log(entries);
 * ```
 */
export class Live<State extends { entries: readonly unknown[] }> implements AsyncIterable<State> {
  readonly #controller = new AbortController();
  readonly #listeners = new Set<() => void>();
  readonly #initial: State;
  #state: State;
  #node: string | undefined;
  #error: KvsError | undefined;

  constructor(transport: Transport, topic: Topic, initial: State, reduce: Reducer<State>, { signal }: LiveOptions) {
    this.#initial = initial;
    this.#state = initial;
    if (signal?.aborted) this.close();
    signal?.addEventListener("abort", () => this.close(), { signal: this.#controller.signal });
    this.#run(transport, topic, reduce).catch((error: KvsError) => this.#finish(error));
  }

  /** The newest state. Each change replaces this object. */
  get state(): State {
    return this.#state;
  }

  /** The entries of the newest state; empty until the first one arrives. */
  get entries(): State["entries"] {
    return this.#state.entries;
  }

  get status(): "connecting" | "live" | "closed" {
    if (this.#controller.signal.aborted) return "closed";
    return this.node ? "live" : "connecting";
  }

  /** The address of the connected node. */
  get node(): string | undefined {
    return this.#state === this.#initial ? undefined : this.#node;
  }

  /** Why the view is reconnecting, or has closed itself. */
  get error(): KvsError | undefined {
    return this.#error;
  }

  /** Calls `listener` now, and after each change of the state or the status. Returns a function that unsubscribes. */
  readonly subscribe = (listener: (live: this) => void): (() => void) => {
    const notify = (): void => listener(this);
    notify();
    this.#listeners.add(notify);
    return () => void this.#listeners.delete(notify);
  };

  /** Waits for the first state, which on a board may lag behind your own write. Fails if the view closes with an error. */
  async ready(): Promise<this> {
    while (this.#state === this.#initial && this.status !== "closed") await this.#changed();
    if (this.status === "closed" && this.#error) throw this.#error;
    return this;
  }

  /** Yields the newest state whenever it differs, so a slow loop skips states. Leaving the loop closes the view. */
  async *[Symbol.asyncIterator](): AsyncGenerator<State, void> {
    try {
      for (let seen = this.#initial; this.status !== "closed";) {
        if (seen === this.#state) {
          await this.#changed();
        } else {
          seen = this.#state;
          yield seen;
        }
      }
      if (this.#error) throw this.#error;
    } finally {
      this.close();
    }
  }

  /** Stops the updates. The last state stays readable. */
  close(): void {
    this.#finish(undefined);
  }

  async #run(transport: Transport, topic: Topic, reduce: Reducer<State>): Promise<void> {
    const { signal } = this.#controller;
    const inbox = new Inbox(topic, signal, transport.timeoutMs, {
      onConnection: (node, error) => {
        if (!signal.aborted && (error || node !== this.#node)) this.#setConnection(node, error);
      },
      onFailure: (error) => this.#finish(error),
    });
    void follow(transport, inbox);
    for await (const event of inbox.read()) {
      const state = await reduce(this.#state, event, signal);
      if (state === this.#state || signal.aborted) continue;
      this.#state = state;
      this.#notify();
    }
  }

  #finish(error: KvsError | undefined): void {
    if (this.status === "closed") return;
    this.#controller.abort();
    this.#setConnection(undefined, error);
  }

  #setConnection(node: string | undefined, error: KvsError | undefined): void {
    this.#node = node;
    this.#error = error;
    this.#notify();
  }

  /** Each listener runs in its own microtask, so its exception is reported as uncaught and doesn't stop the stream. */
  #notify(): void {
    for (const listener of this.#listeners) queueMicrotask(() => this.#listeners.has(listener) && listener());
  }

  #changed(): Promise<void> {
    return new Promise((resolve) => {
      const listener = (): void => {
        this.#listeners.delete(listener);
        resolve();
      };
      this.#listeners.add(listener);
    });
  }
}
