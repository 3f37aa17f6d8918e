// The changes of feeds and timelines, and the live window of their newest entries.

import { type Codec, utf8 } from "./encoding.js";
import { invalid, KvsError } from "./error.js";
import { events, type ServerEvent, type Topic } from "./events.js";
import { Live, type LiveOptions, type Reducer } from "./live.js";
import type { Pages } from "./pages.js";
import { backoffMs, pause, type Transport } from "./transport.js";
import type { PageOptions, Schemas, TextOrBytes, With } from "./types.js";

const WINDOW_MAX = 1_000;

/** An entry, with the name of its feed. */
export type FeedEntry<T = string> = With<Schemas["FeedEntry"], { feed: TextOrBytes; value: T }>;

/** An event of a feed or a timeline. Its `position` resumes the stream after it, at any node. */
export type FeedChange<T = string> = { position: string } & (
  | ({ event: "add" | "edit" } & FeedEntry<T>)
  | { event: "remove"; feed: string; eid: number; key: string | null }
  | { event: "trim"; feed: string; through: number }
  | { event: "reset"; feed: string; reason: "trimmed" | "deleted" }
  | { event: "ready" | "following"; feeds: string[] }
);

export interface ChangesOptions extends LiveOptions {
  /** Starts with this many of the newest entries, up to 1,000. */
  last?: number | undefined;
  /** Resumes after this position, and overrides `last`. */
  after?: string | undefined;
}

export interface LiveFeedOptions extends LiveOptions {
  /** How many of the newest entries to hold: 100 by default, and up to 1,000. */
  last?: number | undefined;
}

/** The newest entries of a feed or a timeline, newest first. */
export type LiveFeed<T = string> = Live<Window<T>>;
type Window<T> = { entries: readonly FeedEntry<T>[] };

/** A feed, a timeline, or a merge of feeds. */
export interface Source<T> {
  transport: Transport;
  query: Pick<Topic, "feed" | "timeline">;
  codec: Codec<T>;
}

export async function* changes<T>(
  { transport, query, codec }: Source<T>,
  { last, ...options }: ChangesOptions,
): AsyncGenerator<FeedChange<T>, void> {
  for await (const event of events(transport, { ...query, last }, options)) yield decode(event, codec);
}

function decode<T>({ event, data, id }: ServerEvent, codec: Codec<T>): FeedChange<T> {
  const change = { ...(data as object), event, position: id } as FeedChange<T>;
  return "value" in change ? { ...change, value: codec.decode(change.value) } : change;
}

/** Subscribes first and then loads the entries, so it misses nothing. Revisions identify the changes that it sees twice. */
export function liveFeed<T>(
  source: Source<T>,
  list: (options: PageOptions) => Pages<FeedEntry<T>>,
  options: LiveFeedOptions,
): LiveFeed<T> {
  const { last = 100 } = options;
  if (!Number.isInteger(last) || last < 1 || last > WINDOW_MAX)
    throw invalid(`\`last\` must be from 1 to ${WINDOW_MAX}`);

  const initial: Window<T> = { entries: [] };
  const load = async (state: Window<T>, signal: AbortSignal): Promise<Window<T>> => {
    for (let failures = 1; ; failures++) {
      try {
        const entries = await list({ signal, pageSize: last }).toArray(last);
        return state !== initial && versions(entries) === versions(state.entries) ? state : { entries };
      } catch (error) {
        if (!(error instanceof KvsError && error.retryable)) throw error;
        await pause(backoffMs(failures), signal);
      }
    }
  };
  const reduce: Reducer<Window<T>> = (state, event, signal) => {
    const change = decode(event, source.codec);
    // A feed that was deleted may return with the same numbers and other values.
    if (change.event === "reset") return load(initial, signal);
    if ("feeds" in change) return load(state, signal);
    const entries = apply(state.entries, change).slice(0, last);
    // Older entries may move up into a window that was full.
    if (state.entries.length === last && entries.length < last) return load(state, signal);
    return entries.length === state.entries.length && entries.every((it, at) => it === state.entries[at])
      ? state
      : { entries };
  };
  return new Live(source.transport, source.query, initial, reduce, options);
}

function versions(entries: readonly FeedEntry<unknown>[]): string {
  return JSON.stringify(entries.map((it) => [it.feed, it.eid, it.revision, it.time_ms]));
}

function apply<T>(
  entries: readonly FeedEntry<T>[],
  change: FeedChange<T> & { feed: unknown },
): readonly FeedEntry<T>[] {
  const isInFeed = (entry: FeedEntry<T>): boolean => String(entry.feed) === String(change.feed);
  switch (change.event) {
    case "add":
    case "edit": {
      const { event, position: _, ...entry } = change;
      const known = entries.find((it) => it.eid === entry.eid && isInFeed(it));
      if (known) return entries.map((it) => (it === known && it.revision < entry.revision ? entry : it));
      return event === "add" ? [entry, ...entries].sort(newestFirst) : entries;
    }
    case "remove":
      return entries.filter((it) => it.eid !== change.eid || !isInFeed(it));
    case "trim":
      return entries.filter((it) => it.eid > change.through || !isInFeed(it));
    default:
      return entries;
  }
}

/** The order of a timeline: by time, then by the bytes of the feed's name, then by number. */
function newestFirst(a: FeedEntry<unknown>, b: FeedEntry<unknown>): number {
  const byTime = (b.time_ms ?? -1) - (a.time_ms ?? -1);
  if (byTime !== 0 || String(a.feed) === String(b.feed)) return byTime || b.eid - a.eid;
  const bytes = ({ feed }: FeedEntry<unknown>): string =>
    String.fromCharCode(...(typeof feed === "string" ? utf8(feed) : feed));
  return bytes(a) < bytes(b) ? 1 : -1;
}
