/** The stream of events in the log: after a broken connection it resumes where it ended, on any node. */

import { foreignResponseError, tryParseJson } from "./responses.ts";
import type { CallOptions, Query } from "./call.ts";
import { StrangerError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import { BACKOFF_MS } from "./retry.ts";
import { LIST_EVENTS } from "./routes.ts";
import { type BodyStream, sleep } from "./http.ts";
import type { EventView } from "./wire.ts";

const SSE_CONTENT_TYPE = "text/event-stream";

/** A node sends a heartbeat every 15 seconds. */
const IDLE_TIMEOUT_MS = 45_000;

/**
 * All events after a position in the log, then new ones as they happen, each event once; it never ends by itself.
 *
 * One exception: if the stream resumes within a log entry of which something was erased meanwhile, the whole entry may be repeated.
 */
export class Events implements AsyncIterable<EventView> {
  /** The id of the last event that was returned: another stream with `after: lastId` resumes there. */
  lastId: string;
  #transport: Transport;
  #query: Query;
  #options: CallOptions;

  constructor(transport: Transport, query: Query, lastId: string, options: CallOptions) {
    this.#transport = transport;
    this.#query = query;
    this.lastId = lastId;
    this.#options = options;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<EventView, void, undefined> {
    while (true) {
      const headers = { Accept: SSE_CONTENT_TYPE, "Last-Event-ID": this.lastId };
      const stream = await this.#transport.openStream({ ...this.#options, route: LIST_EVENTS, query: this.#query, headers });
      try {
        for await (const [id, event] of parseEventStream(stream)) {
          this.lastId = id;
          if (event) yield event;
        }
      } catch (error) {
        this.#options.signal?.throwIfAborted();
        if (error instanceof StrangerError) throw error;
      } finally {
        stream.close();
      }
      await sleep(BACKOFF_MS, this.#options.signal);
    }
  }
}

/** Yield the id of each block, and its event; heartbeats have none. */
async function* parseEventStream(stream: BodyStream): AsyncGenerator<[string, EventView | undefined], void, undefined> {
  const contentType = stream.headers.get("Content-Type") ?? "";
  if (!contentType.startsWith(SSE_CONTENT_TYPE)) throw foreignResponseError("/events", 200, contentType);
  const decoder = new TextDecoder();
  let buffer = "";
  for (let data = await stream.read(IDLE_TIMEOUT_MS); data; data = await stream.read(IDLE_TIMEOUT_MS)) {
    const blocks = (buffer + decoder.decode(data, { stream: true })).split("\n\n");
    buffer = blocks.pop()!;
    for (const block of blocks) {
      const id = /^id: (.*)$/m.exec(block)?.[1];
      const text = /^data: (.*)$/m.exec(block)?.[1];
      const event = text === undefined ? undefined : tryParseJson<EventView>(text);
      if (text && !event) throw foreignResponseError("/events", 200, text);
      if (id) yield [id, event];
    }
  }
}
