// Opens a stream of several views, and detects the nodes that can't serve one.

import type { KvsError } from "./error.js";
import { type Connection, connect, type Topic } from "./events.js";
import { type Options, searchParams } from "./request.js";
import type { Transport } from "./transport.js";

/** A node of 0.1.1 refuses the `POST` with 405, or with 403 if it has a token. 413 means that the views are too large. */
const REFUSALS: readonly unknown[] = [403, 405, 413];

/** Returns undefined if each node refuses to multiplex. The id of an event is `index of its topic:position`. */
export async function connectMultiplexed(
  transport: Transport,
  topics: Topic[],
  options: Options,
): Promise<Connection | undefined> {
  const json = { views: topics.map((it) => String(searchParams(it))) };
  // A browser reports a refusal from another origin as a network failure.
  const mayBeRefusal = (error: KvsError): boolean => transport.credentials.isToken && error.cause instanceof TypeError;
  const onRetry = (error: KvsError): void => {
    if (mayBeRefusal(error)) throw error;
    options.onRetry?.(error);
  };
  // The first failure may be an outage, so it doesn't count.
  for (let refusals = 0; refusals <= transport.nodeCount; refusals++) {
    try {
      return await connect(transport, "stream_views", { json }, { ...options, onRetry });
    } catch (cause) {
      const error = cause as KvsError;
      if (REFUSALS.includes(error.status)) transport.avoid();
      else if (mayBeRefusal(error)) await reachNode(transport, options);
      else throw error;
    }
  }
  return undefined;
}

/** Waits until a node responds. All releases refuse a stream without a topic, in a response that any origin can read. */
async function reachNode(transport: Transport, options: Options): Promise<void> {
  await transport.call("stream_events", {}, options).catch((error: KvsError) => {
    if (error.status !== 400) throw error;
  });
}
