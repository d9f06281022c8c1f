/** Paginated lists. */

import { checkNoExtraArguments, checkOptions } from "./arguments.ts";
import type { ApiCall, CallOptions } from "./call.ts";
import { NotFoundError } from "./errors.ts";
import * as routes from "./routes.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

/** Items per page during an iteration: the most that a node returns. */
const PAGE_SIZE_MAX = 200;

/** One page of a list, in its order. */
export interface Page<T> {
  items: T[];
  /** The cursor of the next page; null on the last page. */
  next_cursor: string | null;
}

/** A list of any length: `for await (const item of pages)` fetches as it goes, and leaves nothing out. */
export class Pages<T> implements AsyncIterable<T> {
  #transport: Transport;
  #call: ApiCall;
  // deno-lint-ignore no-explicit-any -- the type depends on the route
  #extractItems: (page: any) => T[];
  #isSessionList: boolean;

  /** `extractItems` returns the items of a response. `isSessionList`: the list is empty if the session does not exist yet. */
  // deno-lint-ignore no-explicit-any -- the type depends on the route
  constructor(transport: Transport, call: ApiCall, extractItems: (page: any) => T[], isSessionList = false) {
    this.#transport = transport;
    this.#call = call;
    this.#extractItems = extractItems;
    this.#isSessionList = isSessionList;
  }

  /**
   * Return the first page, or the one at `cursor`, which is `next_cursor` of the page before. `limit` is 1 to 200. A page may have
   * fewer items although another one follows.
   */
  async page(cursor?: string | null, options: { limit?: number } = {}): Promise<Page<T>> {
    const { limit = 50 } = checkOptions("page", options, ["limit"]);
    const call = { ...this.#call, query: { ...this.#call.query, limit, cursor } };
    try {
      const page = await this.#transport.request<{ next_cursor: string | null }>(call);
      return { items: this.#extractItems(page), next_cursor: page.next_cursor };
    } catch (error) {
      if (this.#isSessionList) return defaultIfSessionMissing(error, { items: [], next_cursor: null });
      throw error;
    }
  }

  /** Return the whole list. */
  async all(...extra: never[]): Promise<T[]> {
    checkNoExtraArguments("all", extra);
    return await Array.fromAsync(this);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    yield* iteratePages(this, PAGE_SIZE_MAX);
  }
}

/** Yield the items of a list. A small first page serves a caller who will likely stop early. */
export async function* iteratePages<T>(pages: Pages<T>, firstPageSize: number): AsyncGenerator<T, void, undefined> {
  let page = await pages.page(null, { limit: Math.min(firstPageSize, PAGE_SIZE_MAX) });
  yield* page.items;
  while (page.next_cursor !== null) {
    page = await pages.page(page.next_cursor, { limit: PAGE_SIZE_MAX });
    yield* page.items;
  }
}

/** The messages of a user's sessions. A cursor has the cursor of the next session, that of the next message, and its session. */
export class UserMessages extends Pages<wire.MessageView> {
  #sessions: Pages<wire.SessionView>;
  #listMessages: (sessionId: string) => Pages<wire.MessageView>;

  constructor(transport: Transport, user_id: string, { agent_id, ...options }: { agent_id?: string } & CallOptions) {
    const call = { ...options, route: routes.LIST_MESSAGES, owner: { user_id } };
    const extractMessages = (page: wire.MessageList) => page.messages;
    super(transport, call, extractMessages);
    this.#listMessages = (sessionId) => new Pages(transport, { ...call, pathParams: [sessionId] }, extractMessages, true);
    const sessionsCall = { ...options, route: routes.LIST_SESSIONS, query: { user_id, agent_id } };
    this.#sessions = new Pages(transport, sessionsCall, (page: wire.SessionList) => page.sessions);
  }

  /** Return up to `limit` messages, 1 to 200, all of one session. A page may be empty although another one follows. */
  override async page(cursor?: string | null, options: { limit?: number } = {}): Promise<Page<wire.MessageView>> {
    let [nextSession, nextMessage, ...idParts] = (cursor ?? "").split(".");
    if (!nextMessage) {
      const { items: [session], next_cursor } = await this.#sessions.page(nextSession || null, { limit: 1 });
      if (!session) return { items: [], next_cursor: null };
      [nextSession, idParts] = [next_cursor ?? "", [session.session_id]];
    }
    const { items, next_cursor } = await this.#listMessages(idParts.join(".")).page(nextMessage || null, options);
    return { items, next_cursor: next_cursor ? [nextSession, next_cursor, ...idParts].join(".") : nextSession || null };
  }
}

/** Return `fallback` if the error means that the session does not exist yet; otherwise rethrow it. */
export function defaultIfSessionMissing<T>(error: unknown, fallback: T): T {
  if (error instanceof NotFoundError && error.code === "session_not_found") return fallback;
  throw error;
}
