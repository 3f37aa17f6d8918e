import type { KvsError } from "./error.js";
import type { ServerEvent } from "./events.js";
import { isBoard, type Topic } from "./topic.js";
import { pause } from "./transport.js";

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
  readonly observer: Observer;
  /** Whether no event has arrived so far. */
  isNew = true;
  #events: ServerEvent[] = [];
  #reloadDelayMs = 0;
  #wake = (): void => {};

  constructor(topic: Topic, observer: Observer) {
    this.topic = topic;
    this.observer = observer;
  }

  /** Queues an event. A board's state replaces the previous one, and a pending reload covers all changes of feeds. */
  push(event: ServerEvent, reloadDelayMs: number): void {
    if (isBoard(this.topic)) {
      this.#events = [event];
    } else if (this.#events[0] !== RELOAD) {
      if (event.event === "ready" || this.#events.length >= EVENTS_MAX) this.#events = [RELOAD];
      else this.#events.push(event);
      this.#reloadDelayMs = this.isNew ? 0 : reloadDelayMs;
    }
    this.isNew = false;
    this.#wake();
  }

  /** Yields the events until `signal` aborts. */
  async *read(signal: AbortSignal): AsyncGenerator<ServerEvent, void> {
    signal.addEventListener("abort", () => this.#wake());
    for (;;) {
      if (this.#events[0] === RELOAD) await pause(this.#reloadDelayMs, signal);
      if (signal.aborted) return;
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
