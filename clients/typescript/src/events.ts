// Server-sent events that resume at any node. `EventSource` can't change its node or its token.

import { TEXT_LENGTH_MAX } from "./attempt.js";
import { parseJson } from "./encoding.js";
import { KvsError } from "./error.js";
import type { Query } from "./request.js";
import { backoffMs, pause, type Transport } from "./transport.js";

/** A node sends a keep-alive every 15 s. */
const SILENCE_MS_MAX = 20_000;

export interface ServerEvent {
  event: string;
  data: unknown;
  id: string | undefined;
}

export interface StreamOptions {
  signal?: AbortSignal | undefined;
  /** The id of the last event that the reader has seen. */
  after?: string | undefined;
  onConnect?: (node: string) => void;
  /** Called when an attempt to connect has failed, and another follows. */
  onRetry?: (error: KvsError) => void;
  onDisconnect?: (error: KvsError) => void;
}

/** Yields events until `signal` aborts or a node refuses the stream for good. Reads only as fast as the consumer. */
export async function* events(
  transport: Transport,
  query: Query<"stream_events">,
  { signal, after, onConnect, onRetry, onDisconnect }: StreamOptions,
): AsyncGenerator<ServerEvent, void> {
  let lastId = after;
  for (let failures = 0; !signal?.aborted; failures++) {
    let node = "";
    try {
      const args = { query, headers: { "last-event-id": lastId } };
      const chunks = await transport.send("stream_events", args, { signal, onRetry }, async (attempt, response) => {
        node = attempt.node;
        if (!response.headers.get("content-type")?.startsWith("text/event-stream"))
          throw new KvsError("decode", `${node} sent no event stream; check the address`);
        return attempt.chunks(response, SILENCE_MS_MAX);
      });
      for await (const message of parse(chunks)) {
        if (signal?.aborted) return;
        if (message.event === "failed") throw new KvsError("conflict", (message.data as { error: string }).error);
        if (message.event === "expired")
          throw new KvsError("unauthorized", "the read token has expired", {
            retryable: transport.credentials.renew(),
          });
        lastId = message.id ?? lastId;
        onConnect?.(node);
        if (message.event) {
          failures = 0;
          yield message;
        }
      }
      throw new KvsError("unavailable", `${node} closed the stream`);
    } catch (error) {
      if (signal?.aborted) return;
      if (!(error instanceof KvsError && error.retryable)) throw error;
      // A stream that has never connected may have wrong addresses, so it fails like any other call.
      if (!node && lastId === undefined) throw error;
      transport.avoid(node);
      onDisconnect?.(new KvsError(error.code, error.message, { retryable: true, status: error.status, cause: error }));
      await pause(backoffMs(failures + 2), signal);
    }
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
