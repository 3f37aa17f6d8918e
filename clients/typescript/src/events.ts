// Server-sent events that resume at any node. `EventSource` can't change its node or its token.

import { TEXT_LENGTH_MAX } from "./attempt.js";
import { parseJson } from "./encoding.js";
import { KvsError } from "./error.js";
import type { Arguments, OperationId, Options, Query } from "./request.js";
import { backoffMs, pause, type Transport } from "./transport.js";

/** A node sends a keep-alive every 15 s. */
const SILENCE_MS_MAX = 20_000;

export interface ServerEvent {
  event: string;
  data: unknown;
  id: string | undefined;
}

/** What a stream or a live view follows. */
export type Topic = Query<"stream_events">;

/** An open stream. Its messages include keep-alives, which have no name, and always end with an error. */
export interface Connection {
  node: string;
  messages: AsyncIterable<ServerEvent>;
}

/** Yields events until `signal` aborts or a node refuses the stream for good. Reads only as fast as the consumer. */
export async function* events(
  transport: Transport,
  topic: Topic,
  { signal, after }: { signal?: AbortSignal | undefined; after?: string | undefined },
): AsyncGenerator<ServerEvent, void> {
  let lastId = after;
  for (let failures = 0; !signal?.aborted; failures++) {
    let connection: Connection | undefined;
    try {
      connection = await connectSingle(transport, topic, lastId, { signal });
      for await (const message of connection.messages) {
        lastId = message.id ?? lastId;
        if (message.event) {
          failures = 0;
          yield message;
        }
      }
    } catch (error) {
      if (signal?.aborted) return;
      if (!(error instanceof KvsError && error.retryable)) throw error;
      // A stream that has never connected may have wrong addresses, so it fails like any other call.
      if (!connection && lastId === undefined) throw error;
      await pause(backoffMs(failures + 2), signal);
    }
  }
}

/** Opens a stream of one topic, after the event `lastId`. */
export function connectSingle(
  transport: Transport,
  query: Topic,
  lastId: string | undefined,
  options: Options,
): Promise<Connection> {
  return connect(transport, "stream_events", { query, headers: { "last-event-id": lastId } }, options);
}

/** Opens a stream at the first node that accepts it. */
export function connect<Id extends OperationId>(
  transport: Transport,
  id: Id,
  args: Arguments<Id>,
  options: Options,
): Promise<Connection> {
  return transport.send(id, args, options, async (attempt, response) => {
    const { node } = attempt;
    if (!response.headers.get("content-type")?.startsWith("text/event-stream"))
      throw new KvsError("decode", `${node} sent no event stream; check the address`);
    return { node, messages: read(transport, node, attempt.chunks(response, SILENCE_MS_MAX), options) };
  });
}

async function* read(
  transport: Transport,
  node: string,
  chunks: AsyncIterable<Uint8Array>,
  { signal }: Options,
): AsyncGenerator<ServerEvent, never> {
  try {
    for await (const message of parse(chunks)) {
      signal?.throwIfAborted();
      // With an id, only one view has failed.
      if (message.event === "failed" && message.id === undefined)
        throw new KvsError("conflict", (message.data as { error: string }).error);
      if (message.event === "expired")
        throw new KvsError("unauthorized", "the read token has expired", { retryable: transport.credentials.renew() });
      yield message;
    }
    throw new KvsError("unavailable", `${node} closed the stream`);
  } catch (error) {
    if (!signal?.aborted && error instanceof KvsError && error.retryable) transport.avoid(node);
    throw error;
  }
}

/** Parses events as a node writes them: lines end with LF, and the data is one line. Drops an incomplete last event. */
async function* parse(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<ServerEvent, void> {
  const decoder = new TextDecoder();
  let message: ServerEvent = { event: "", data: undefined, id: undefined };
  let partial = "";
  for await (const chunk of chunks) {
    const lines = decoder.decode(chunk, { stream: true }).split("\n");
    lines[0] = partial + lines[0];
    partial = lines.pop() ?? "";
    if (partial.length > TEXT_LENGTH_MAX) throw new KvsError("too_large", "an event exceeds 256 MiB");
    for (const line of lines) {
      if (line.startsWith("event: ")) message.event = line.slice(7);
      else if (line.startsWith("data: ")) message.data = parseJson(line.slice(6));
      else if (line.startsWith("id: ")) message.id = line.slice(4);
      else if (line === "") {
        yield message;
        message = { event: "", data: undefined, id: undefined };
      }
    }
  }
}
