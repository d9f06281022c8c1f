/** Paginated lists. */

import { checkNoExtraArguments, checkOptions } from "./arguments.ts";
import type { ApiCall } from "./call.ts";
import { NotFoundError } from "./errors.ts";
import type { Transport } from "./transport.ts";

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
    const items: T[] = [];
    for await (const item of this) items.push(item);
    return items;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    let cursor: string | null = null;
    do {
      const page: Page<T> = await this.page(cursor, { limit: PAGE_SIZE_MAX });
      yield* page.items;
      cursor = page.next_cursor;
    } while (cursor !== null);
  }
}

/** Return `fallback` if the error means that the session does not exist yet; otherwise rethrow it. */
export function defaultIfSessionMissing<T>(error: unknown, fallback: T): T {
  if (error instanceof NotFoundError && error.code === "session_not_found") return fallback;
  throw error;
}
