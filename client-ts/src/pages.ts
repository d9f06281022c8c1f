/** Paginated lists. */

import { checkNoMore, checkOptions } from "./arguments.ts";
import type { Call } from "./call.ts";
import { NotFoundError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";

/** Items per page during an iteration: the most that a node returns. */
const ITEMS = 200;

/** One page of a list, in its order. */
export interface Page<T> {
  items: T[];
  /** Leads to the next page; null: this is the last. */
  next_cursor: string | null;
}

/** A list of any length: `for await (const item of pages)` fetches as it goes, and leaves nothing out. */
export class Pages<T> implements AsyncIterable<T> {
  #exchange: Exchange;
  #call: Call;
  // deno-lint-ignore no-explicit-any -- the answer of its route
  #read: (page: any) => T[];
  #ofSession: boolean;

  /** `read` returns the items in an answer. `ofSession`: if the session does not exist yet, the list is empty. */
  // deno-lint-ignore no-explicit-any -- the answer of its route
  constructor(exchange: Exchange, call: Call, read: (page: any) => T[], ofSession = false) {
    this.#exchange = exchange;
    this.#call = call;
    this.#read = read;
    this.#ofSession = ofSession;
  }

  /**
   * Return the first page, or the one at `cursor`, which is `next_cursor` of the page before. `limit` is 1 to 200. A page may have
   * fewer items although another one follows.
   */
  async page(cursor?: string | null, options: { limit?: number } = {}): Promise<Page<T>> {
    const { limit = 50 } = checkOptions("page", options, ["limit"]);
    const call = { ...this.#call, query: { ...this.#call.query, limit, cursor } };
    try {
      const page = await this.#exchange.ask<{ next_cursor: string | null }>(call);
      return { items: this.#read(page), next_cursor: page.next_cursor };
    } catch (error) {
      if (this.#ofSession) return ifUnwritten(error, { items: [], next_cursor: null });
      throw error;
    }
  }

  /** Return the whole list. */
  async all(...extra: never[]): Promise<T[]> {
    checkNoMore("all", extra);
    const items: T[] = [];
    for await (const item of this) items.push(item);
    return items;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    let cursor: string | null = null;
    do {
      const page: Page<T> = await this.page(cursor, { limit: ITEMS });
      yield* page.items;
      cursor = page.next_cursor;
    } while (cursor !== null);
  }
}

/** Return `value` if an error says that the session does not exist yet; else throw the error again. */
export function ifUnwritten<T>(error: unknown, value: T): T {
  if (error instanceof NotFoundError && error.code === "session_not_found") return value;
  throw error;
}
