// The streams that a client's live views share.
//
// A stream's topics are fixed by its URL, so it reconnects when a view opens or closes. It resumes after its last
// event, unless a view has joined: that event's id has no position for the new view, so the views of feeds reload.

import type { KvsError } from "./error.js";
import { events, type ServerEvent, type StreamOptions } from "./events.js";
import type { Inbox } from "./inbox.js";
import { checkTopic, fits, matches, type Origin, queryOf, type Topic } from "./topic.js";
import { pause, type Transport } from "./transport.js";

/** A reload waits this long for each view of its stream, which limits a stream to 100 reloads a second. */
const RELOAD_MS_PER_VIEW = 10;
const RETRY_PAUSE_MS = 250;

const streamsByClient = new WeakMap<Transport, Set<Stream>>();

/** Fills `inbox` from the first stream that fits its topic, until `signal` aborts. */
export function follow(transport: Transport, inbox: Inbox, signal: AbortSignal): void {
  if (signal.aborted) return;
  checkTopic(inbox.topic);
  const streams = streamsByClient.get(transport) ?? new Set();
  streamsByClient.set(transport, streams);
  ([...streams].find((it) => fits(inbox.topic, it.topics)) ?? new Stream(transport, streams)).add(inbox);
  signal.addEventListener("abort", () => {
    for (const stream of streams) stream.remove(inbox);
  });
}

/** One connection at a time. It is in `streams` for as long as it has views. */
class Stream {
  readonly #transport: Transport;
  readonly #streams: Set<Stream>;
  readonly #inboxes = new Set<Inbox>();
  /** The views that await their first event from a new stream. Reconnecting before that could starve them. */
  #waiting = new Set<Inbox>();
  #connection = new AbortController();
  #lastId: string | undefined;
  #hasJoined = false;
  #hasChanged = false;

  constructor(transport: Transport, streams: Set<Stream>) {
    this.#transport = transport;
    this.#streams = streams.add(this);
    // Views that open together need only one request.
    queueMicrotask(() => this.#run());
  }

  get topics(): Topic[] {
    return [...this.#inboxes].map((it) => it.topic);
  }

  add(inbox: Inbox): void {
    this.#inboxes.add(inbox);
    this.#hasJoined = this.#hasChanged = true;
    this.#reconnectIfDue();
  }

  remove(inbox: Inbox): void {
    if (!this.#inboxes.delete(inbox)) return;
    if (this.#inboxes.size === 0) this.#streams.delete(this);
    this.#waiting.delete(inbox);
    this.#hasChanged = true;
    this.#reconnectIfDue();
  }

  #reconnectIfDue(): void {
    if (this.#hasChanged && this.#waiting.size === 0) this.#connection.abort();
  }

  async #run(): Promise<void> {
    while (this.#inboxes.size > 0) {
      const inboxes = [...this.#inboxes];
      if (this.#hasJoined) this.#lastId = undefined;
      this.#hasJoined = this.#hasChanged = false;
      this.#waiting = new Set(this.#lastId === undefined ? inboxes : []);
      this.#connection = new AbortController();
      try {
        await this.#read(inboxes).catch((error: KvsError) => this.#isolate(inboxes, error));
      } catch (cause) {
        const error = cause as KvsError;
        for (const { isNew, observer } of inboxes) {
          // A view that has never connected may have wrong addresses, so it fails like any other call.
          if (isNew || !error.retryable) observer.onFailure(error);
          else observer.onConnection(undefined, error);
        }
        await pause(RETRY_PAUSE_MS, this.#connection.signal);
      }
    }
  }

  async #read(inboxes: Inbox[]): Promise<void> {
    const report = (node?: string, error?: KvsError): void => {
      for (const { observer } of inboxes) observer.onConnection(node, error);
    };
    const onRetry = (error: KvsError): void => report(undefined, error);
    const onDisconnect = (error: KvsError): void => {
      onRetry(error);
      this.#waiting.clear();
      this.#reconnectIfDue();
    };
    const declared = new Set<string | undefined>();
    for await (const event of this.#open(inboxes, { after: this.#lastId, onConnect: report, onRetry, onDisconnect })) {
      const { board, period } = event.data as Origin;
      if (period) declared.add(board);
      // A deleted board's event names no period, so it could overwrite the newer state of another period's view.
      else if (declared.has(board)) return await pause(RETRY_PAUSE_MS, this.#connection.signal);
      this.#lastId = event.id ?? this.#lastId;
      for (const inbox of inboxes.filter((it) => matches(it.topic, event))) {
        inbox.push(event, RELOAD_MS_PER_VIEW * inboxes.length);
        this.#waiting.delete(inbox);
      }
      this.#reconnectIfDue();
    }
  }

  /** Closes the views that have caused `error`. If they are refused only together, half of them move to a new stream. */
  async #isolate(inboxes: Inbox[], error: KvsError): Promise<void> {
    this.#waiting = new Set(inboxes.filter((it) => this.#inboxes.has(it)));
    await this.#closeRefused(inboxes, error);
    if (this.#waiting.size < inboxes.length) return;
    const other = new Stream(this.#transport, this.#streams);
    for (const inbox of halves(inboxes)[1]) {
      this.remove(inbox);
      other.add(inbox);
    }
  }

  /** A refusal doesn't name its view, so this bisects, with at most two requests per view. */
  async #closeRefused(inboxes: Inbox[], error: KvsError): Promise<void> {
    if (error.retryable || error.code === "unauthorized") throw error;
    if (inboxes.length === 1) return inboxes[0]?.observer.onFailure(error);
    for (const half of halves(inboxes)) {
      try {
        for await (const _ of this.#open(half)) break;
      } catch (refusal) {
        await this.#closeRefused(half, refusal as KvsError);
      }
    }
  }

  #open(inboxes: Inbox[], options: StreamOptions = {}): AsyncGenerator<ServerEvent, void> {
    const query = queryOf(inboxes.map((it) => it.topic));
    return events(this.#transport, query, { ...options, signal: this.#connection.signal });
  }
}

function halves<T>(items: T[]): [T[], T[]] {
  return [items.slice(0, items.length >> 1), items.slice(items.length >> 1)];
}
