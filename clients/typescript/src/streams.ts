// The streams that a client's live views share.
//
// A stream's views are fixed by its request, so it reconnects when a view opens or closes. Each view then resumes at
// its own position. If the views are too large for one request, each gets a stream of its own, and later tries to share again.

import { Refusal } from "./attempt.js";
import type { KvsError } from "./error.js";
import { type Connection, connect, connectSingle, type ServerEvent } from "./events.js";
import type { Inbox } from "./inbox.js";
import { type Options, searchParams } from "./request.js";
import { backoffMs, pause, type Transport } from "./transport.js";

/** A node's limit for the views in a stream. */
const VIEWS_MAX = 100;
/** How long a view keeps a stream of its own. A browser has only six connections to a node. */
const SINGLE_MS = 60_000;

const streamsByClient = new WeakMap<Transport, Set<Stream>>();

/** Fills `inbox` until its view closes. */
export async function follow(transport: Transport, inbox: Inbox): Promise<void> {
  const streams = streamsByClient.get(transport) ?? new Set();
  streamsByClient.set(transport, streams);
  inbox.signal.addEventListener("abort", () => {
    for (const stream of streams) stream.remove(inbox);
  });
  while (!inbox.signal.aborted) {
    await ([...streams].find((it) => !it.isFull) ?? new Stream(transport, streams)).serve(inbox);
    if (!inbox.signal.aborted) await followSingle(transport, inbox);
  }
}

/** Serves one view until its connection breaks, or for `SINGLE_MS`. */
async function followSingle(transport: Transport, inbox: Inbox): Promise<void> {
  const { topic, position, signal } = inbox;
  const onRetry = (error: KvsError): void => inbox.interrupt(error);
  const until = performance.now() + SINGLE_MS;
  try {
    const { node, messages } = await connectSingle(transport, topic, position, { signal, onRetry });
    for await (const message of messages) {
      inbox.push(message, node);
      if (performance.now() > until) return;
    }
  } catch (error) {
    inbox.interrupt(error as KvsError);
    await pause(backoffMs(5), signal);
  }
}

/** One multiplexed connection at a time. It is in `streams` for as long as it has views. */
class Stream {
  readonly #transport: Transport;
  readonly #streams: Set<Stream>;
  /** The views, each with the function that resolves its `serve`. */
  readonly #inboxes = new Map<Inbox, () => void>();
  /** The views that await their first event, which a node sends within a second. An earlier reconnect could starve them. */
  #starting = new Set<Inbox>();
  #controller = new AbortController();
  #hasChanged = false;
  #failures = 0;

  constructor(transport: Transport, streams: Set<Stream>) {
    this.#transport = transport;
    this.#streams = streams.add(this);
    // Views that open together need only one request.
    queueMicrotask(() => this.#run());
  }

  get isFull(): boolean {
    return this.#inboxes.size >= VIEWS_MAX;
  }

  /** Adds a view, and resolves once it has closed or needs a stream of its own. */
  serve(inbox: Inbox): Promise<void> {
    this.#hasChanged = true;
    this.#reconnectIfDue();
    return new Promise((resolve) => this.#inboxes.set(inbox, resolve));
  }

  remove(inbox: Inbox): void {
    if (!this.#inboxes.has(inbox)) return;
    this.#release(inbox);
    this.#hasChanged = true;
    this.#reconnectIfDue();
  }

  #release(inbox: Inbox): void {
    this.#inboxes.get(inbox)?.();
    this.#inboxes.delete(inbox);
    this.#starting.delete(inbox);
    if (this.#inboxes.size > 0) return;
    this.#streams.delete(this);
    this.#controller.abort();
  }

  #reconnectIfDue(): void {
    if (this.#hasChanged && this.#starting.size === 0) this.#controller.abort();
  }

  async #run(): Promise<void> {
    while (this.#inboxes.size > 0) {
      const inboxes = [...this.#inboxes.keys()];
      this.#hasChanged = false;
      this.#starting = new Set(inboxes.filter((it) => !it.isWaiting));
      this.#controller = new AbortController();
      const { signal } = this.#controller;
      let connection: Connection | undefined;
      try {
        connection = await this.#connect(inboxes, { signal, onRetry: (error) => this.#interrupt(error) });
        if (!connection) break;
        for await (const message of connection.messages) this.#deliver(inboxes, message, connection.node);
      } catch (error) {
        if (signal.aborted) continue;
        // A view that has never connected may have wrong addresses, so it fails like any other call.
        for (const inbox of inboxes) if (inbox.isNew && !connection) inbox.fail(error as KvsError);
        this.#interrupt(error as KvsError);
        await pause(backoffMs(2 + this.#failures++), signal);
      }
    }
    for (const inbox of this.#inboxes.keys()) this.#release(inbox);
  }

  /** Returns undefined if the views are too large. The id of an event is `index of its view:position`. */
  #connect(inboxes: Inbox[], options: Options): Promise<Connection | undefined> {
    const views = inboxes.map((it) => String(searchParams({ ...it.topic, last_event_id: it.position })));
    return connect(this.#transport, "stream_views", { json: { views } }, options).catch((error: KvsError) => {
      if (error.status === 413) return undefined;
      throw error;
    });
  }

  #interrupt(error: KvsError): void {
    for (const inbox of this.#inboxes.keys()) inbox.interrupt(error);
  }

  #deliver(inboxes: Inbox[], { event, data, id }: ServerEvent, node: string): void {
    const [index, position] = id?.split(":") ?? [];
    const inbox = inboxes[Number(index)];
    if (!inbox) return;
    const error = (): KvsError => new Refusal(node, (data as { status: number }).status, data as object);
    this.#failures = 0;
    this.#starting.delete(inbox);
    inbox.isWaiting = event === "waiting";
    if (event === "failed") {
      // The node has already dropped the view, so the others keep the connection.
      this.#release(inbox);
      inbox.fail(error());
    } else if (inbox.isWaiting) {
      inbox.interrupt(error());
    } else {
      inbox.push({ event, data, id: position }, node);
    }
    this.#reconnectIfDue();
  }
}
