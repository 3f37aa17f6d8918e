import { KvsError } from "./error.js";
import type { ServerEvent, Topic } from "./events.js";

/** A view of feeds that falls further behind reloads its entries instead. */
const EVENTS_MAX = 1_000;
const RELOAD: ServerEvent = { event: "ready", data: { feeds: [] }, id: undefined };

/** How a stream reports its connection to a view. */
export interface Observer {
  onConnection(node: string | undefined, error: KvsError | undefined): void;
  onFailure(error: KvsError): void;
}

/** The events that one view has yet to apply. A stream never waits for a view. */
export class Inbox {
  readonly topic: Topic;
  /** Aborts when the view closes. */
  readonly signal: AbortSignal;
  /** The id of the last event. */
  position: string | undefined;
  /** Whether a node has reported that it can't serve the view yet. */
  isWaiting = false;
  readonly #observer: Observer;
  readonly #startDeadline: number;
  #events: ServerEvent[] = [];
  #wake = (): void => {};

  constructor(topic: Topic, signal: AbortSignal, startTimeoutMs: number, observer: Observer) {
    this.topic = topic;
    this.signal = signal;
    this.#observer = observer;
    this.#startDeadline = performance.now() + startTimeoutMs;
  }

  /** Whether no event has arrived so far. */
  get isNew(): boolean {
    return this.position === undefined;
  }

  /** Queues an event. A board's state replaces the previous one, and a pending reload covers all changes of feeds. */
  push(event: ServerEvent, node: string): void {
    this.position = event.id ?? this.position;
    this.#observer.onConnection(node, undefined);
    if (event.event === "" || event.event === "resumed") return;
    if ("board" in (event.data as object)) this.#events = [event];
    else if (this.#events.length >= EVENTS_MAX) this.#events = [RELOAD];
    else if (this.#events[0] !== RELOAD) this.#events.push(event);
    this.#wake();
  }

  /** Reports a disconnect. It closes the view if the error is permanent, or if the view hasn't started in time. */
  interrupt(cause: KvsError): void {
    const { code, message, retryable } = cause;
    // A read has changed nothing, whatever the outcome of its attempt.
    const error = retryable ? new KvsError(code, message, { ...cause, outcome: "not_applied", cause }) : cause;
    if (!retryable || (this.isNew && performance.now() > this.#startDeadline)) this.fail(error);
    else this.#observer.onConnection(undefined, error);
  }

  /** Closes the view. */
  fail(error: KvsError): void {
    this.#observer.onFailure(error);
  }

  /** Yields the events until the view closes. */
  async *read(): AsyncGenerator<ServerEvent, void> {
    this.signal.addEventListener("abort", () => this.#wake());
    while (!this.signal.aborted) {
      const event = this.#events.shift();
      if (event) {
        yield event;
      } else {
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    }
  }
}
