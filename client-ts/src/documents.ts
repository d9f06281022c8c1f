/** Documents: JSON values under keys, which change in place. */

import { CALL, checkNumber, checkOptions, checkType, listOf, OWNER_IDS } from "./arguments.ts";
import { type AsOf, type CallOptions, identifierOf, shown } from "./call.ts";
import { InvalidError, NotFoundError, TooLargeError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { Pages } from "./pages.ts";
import { type OwnerIds, ownerIdsOf } from "./questions.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

const PART_OPS_MAX = 500;
/** Size of the JSON: a node accepts 2 MiB. */
const PART_BYTES_MAX = 1_500_000;

/** Documents that fit one answer of a node, however large they are. */
const LARGE_PAGE = 50;

const READS = new Set(["get", "search", "namespaces"]);

/** Return the fields of a request: these, and the owner's. */
const fieldsOf = <T>(fields: Record<Exclude<keyof T, keyof OwnerIds>, true>) => [...Object.keys(fields), ...OWNER_IDS];

const PUT_FIELDS = fieldsOf<Omit<wire.PutOp, "namespace" | "key" | "value">>({
  index: true,
  expires_in_s: true,
  if_index: true,
});

/** The fields of each operation. */
const OPERATIONS: Record<keyof wire.DocumentOp, readonly string[]> = {
  get: fieldsOf<wire.DocumentName>({ namespace: true, key: true }),
  put: ["namespace", "key", "value", ...PUT_FIELDS],
  delete: fieldsOf<wire.DeleteOp>({ namespace: true, key: true, if_index: true }),
  touch: fieldsOf<wire.TouchOp>({ namespace: true, key: true, expires_in_s: true }),
  search: fieldsOf<wire.DocumentsQuery>({ filter: true, offset: true, limit: true, prefix: true, query: true }),
  namespaces: fieldsOf<wire.NamespacesQuery>({ prefix: true, suffix: true, max_depth: true, limit: true, offset: true }),
};

/** An operation as the API has it, without a namespace if it is in this one: `{ get: { key: "home" } }`. */
export type Operation = { readonly [Name in keyof wire.DocumentOp]?: Partial<NonNullable<wire.DocumentOp[Name]>> };

export interface PutOptions extends Omit<wire.NewDocument, "value" | "user_id" | "agent_id">, CallOptions {
  /** The version that must be there; 0: there must be none. */
  if_index?: number;
}

export interface DocumentSearchOptions extends Omit<wire.DocumentsQuery, "prefix" | "query" | "limit">, CallOptions {
  top_k?: number;
  as_of?: AsOf;
}

/**
 * The documents of one namespace. It need not exist: the first document creates it, for its user and agent.
 *
 * Searches and lists include the namespaces below it, too. If it was given a user or an agent, they leave out those of other
 * owners, and every call throws a `ConflictError` when the namespace itself belongs to someone else.
 */
export class Documents {
  readonly namespace: readonly string[];
  #exchange: Exchange;
  #owner: OwnerIds;

  /** `owner` is for the namespace, if a write creates it. */
  constructor(exchange: Exchange, namespace: readonly string[], owner: OwnerIds) {
    this.namespace = namespaceOf(namespace);
    this.#exchange = exchange;
    this.#owner = ownerIdsOf(checkOptions("engram.documents", owner, OWNER_IDS));
  }

  /**
   * Give a document a value, in place of the one that it had; return its version, which is a log index. A search finds it by every
   * text in the value, or only by those at the paths in `index`, such as `a.b` or `a[*].b`.
   */
  async put(key: string, value: wire.NewDocument["value"], options: PutOptions = {}): Promise<number> {
    options = checkOptions("documents.put", options, [...PUT_FIELDS, ...CALL]);
    const { signal, timeoutMs, if_index, ...rest } = options;
    const { headers } = await this.#exchange.settle({
      route: routes.PUT_DOCUMENT,
      inside: this.#inside(key),
      body: { value, ...rest, ...this.#owner },
      headers: conditional(if_index),
      written: [key],
      signal,
      timeoutMs,
    });
    return Number(headers.get("Engram-Index"));
  }

  /** Return a document; undefined if there is none, or if it has expired. */
  async get(key: string, options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.DocumentView | undefined> {
    options = checkOptions("documents.get", options, ["as_of", ...CALL]);
    const { as_of, ...rest } = options;
    const call = { ...rest, route: routes.GET_DOCUMENT, inside: this.#inside(key), owner: this.#owner, query: { as_of } };
    try {
      return await this.#exchange.ask(call);
    } catch (error) {
      if (error instanceof NotFoundError && error.code === "document_not_found") return undefined;
      throw error;
    }
  }

  /** Erase a document with all its versions, and return whether it was there. `if_index`: only if it has this version. */
  async delete(key: string, options: { if_index?: number } & CallOptions = {}): Promise<boolean> {
    options = checkOptions("documents.delete", options, ["if_index", ...CALL]);
    const { if_index, ...rest } = options;
    const headers = conditional(if_index);
    return await this.#exchange.delete({
      ...rest,
      route: routes.DELETE_DOCUMENT,
      owner: this.#owner,
      inside: this.#inside(key),
      headers,
      written: [key],
    });
  }

  /**
   * Return the documents that fit a question best, best first; without a question those that changed last. `filter` says what the
   * value must be: `{ eq: { city: "Porto" } }`.
   */
  async search(query?: string, options: DocumentSearchOptions = {}): Promise<wire.DocumentResults> {
    options = checkOptions("documents.search", options, ["top_k", "as_of", ...OPERATIONS.search, ...CALL]);
    const { signal, timeoutMs, as_of, top_k = 10, ...rest } = options;
    checkType("query", query, "string");
    const body = { prefix: this.namespace, query, limit: top_k, ...rest, ...this.#owner };
    const call = { route: routes.SEARCH_DOCUMENTS, query: { as_of }, signal, timeoutMs };
    try {
      return await this.#exchange.ask({ ...call, body });
    } catch (error) {
      if (!(error instanceof TooLargeError && error.code === "answer_too_large")) throw error;
    }
    const pages: wire.DocumentResults[] = [];
    for (let start = 0; start < body.limit; start += LARGE_PAGE) {
      const page = { limit: Math.min(LARGE_PAGE, body.limit - start), offset: (body.offset ?? 0) + start };
      pages.push(await this.#exchange.ask({ ...call, body: { ...body, ...page } }));
      if (pages.at(-1)!.results.length < page.limit) break;
    }
    // Writes can shift the pages.
    const hits = new Map(pages.flatMap((page) => page.results).map((hit) => [JSON.stringify([hit.namespace, hit.key]), hit]));
    return { ...pages[0], results: [...hits.values()] };
  }

  /**
   * Return the namespaces that have documents, in order, from this one down; `*` stands for any label. `suffix` are their last
   * labels. With `max_depth` they are cut to so many labels, and each is returned once.
   */
  namespaces(options: { suffix?: readonly string[]; max_depth?: number } & CallOptions = {}): Pages<string[]> {
    options = checkOptions("documents.namespaces", options, ["suffix", "max_depth", ...CALL]);
    const { signal, timeoutMs, suffix = [], max_depth } = options;
    const query = { prefix: this.namespace.join(".") || null, suffix: namespaceOf(suffix).join(".") || null, max_depth };
    return new Pages(
      this.#exchange,
      { route: routes.LIST_NAMESPACES, owner: this.#owner, query, signal, timeoutMs },
      (page: wire.NamespaceList) => page.namespaces,
    );
  }

  /** Return what happened to the documents of this namespace, without those below it: each version is an event. */
  history(options: { order?: "asc" | "desc" } & CallOptions = {}): Pages<wire.EventView> {
    options = checkOptions("documents.history", options, ["order", ...CALL]);
    const { order, ...rest } = options;
    const call = { ...rest, route: routes.GET_DOCUMENTS_HISTORY, inside: [this.#path()], owner: this.#owner, query: { order } };
    return new Pages(this.#exchange, call, (page: wire.EventHistory) => page.events);
  }

  /** Return which documents of this namespace changed between two moments, with both values. */
  async diff(since: AsOf, until?: AsOf, options: CallOptions = {}): Promise<wire.DocumentsDifferenceView> {
    options = checkOptions("documents.diff", options);
    const query = { from: since, to: until };
    const call = { ...options, route: routes.GET_DOCUMENTS_DIFFERENCE, inside: [this.#path()], owner: this.#owner, query };
    return await this.#exchange.ask(call);
  }

  /**
   * Carry out several operations, and return their results in order. Reads see what was there before the writes; of two writes to
   * one document the last counts. What the node refuses has a `problem` in its result. More than 500 operations (or 1.5 MB) are sent
   * in parts.
   */
  async batch(operations: readonly Operation[], options: CallOptions = {}): Promise<wire.OpResult[]> {
    options = checkOptions("documents.batch", options);
    const results: wire.OpResult[] = [];
    for (const part of parts(listOf("operations", operations).map((each) => this.#placed(each)))) {
      const body = `{"ops":[${part.map((each) => each.json).join()}]}`;
      const done = await this.#exchange.ask<wire.DocumentsDone>({ ...options, route: routes.CHANGE_DOCUMENTS, body });
      done.results.forEach((result, number) => results[part[number]!.place] = result);
    }
    return results;
  }

  #inside(key: string): string[] {
    return [this.#path(), key];
  }

  #path(): string {
    if (this.namespace.length) return this.namespace.join(".");
    throw new InvalidError('a document has a namespace of 1 to 16 labels: engram.documents(["users", "ann"])');
  }

  /** Return an operation with its namespace: without one of its own, with this one and its owner. */
  #placed(operation: Operation): object {
    if (typeof operation !== "object" || operation === null) {
      throw new InvalidError(`an operation is ${shown(operation)}; it takes an object, such as { get: { key: "home" } }`);
    }
    checkOptions("an operation", operation, Object.keys(OPERATIONS));
    const placed = Object.entries(operation).filter(([, asked]) => asked !== undefined).map(([name, asked]) => {
      const fields = checkOptions(`the operation ${name}`, asked, OPERATIONS[name as keyof Operation]);
      const place = name === "search" || name === "namespaces" ? "prefix" : "namespace";
      const hasOwnNamespace = (fields as Record<string, unknown>)[place];
      return [name, hasOwnNamespace ? fields : { ...fields, [place]: this.namespace, ...this.#owner }];
    });
    return Object.fromEntries(placed);
  }
}

interface Placed {
  /** Among all operations. */
  place: number;
  json: string;
}

/** Yield the operations in as few requests as a node accepts, the reads first: they see what was there before the writes. */
function* parts(operations: readonly object[]): Generator<Placed[], void, undefined> {
  const isRead = (place: number) => Object.keys(operations[place]!).every((name) => READS.has(name));
  const places = [...operations.keys()];
  let part: Placed[] = [];
  let size = 0;
  for (const place of [...places.filter(isRead), ...places.filter((each) => !isRead(each))]) {
    const json = JSON.stringify(operations[place]);
    const length = new TextEncoder().encode(json).length;
    if (part.length === PART_OPS_MAX || (part.length && size + length > PART_BYTES_MAX)) {
      yield part;
      [part, size] = [[], 0];
    }
    part.push({ place, json });
    size += length;
  }
  if (part.length) yield part;
}

/** Return the labels of a namespace, which have no dots: in a path dots separate them. */
function namespaceOf(labels: readonly string[]): readonly string[] {
  if (!Array.isArray(labels)) throw new InvalidError(`namespace is ${shown(labels)}; it takes an array of labels`);
  for (const label of labels) {
    if (identifierOf("a label of the namespace", label) && !label.includes(".")) continue;
    throw new InvalidError(`a label of the namespace is ${shown(label)}; it takes a text without dots`);
  }
  return labels;
}

/** Return the headers that let a write depend on the version that is there; 0: on there being none. */
function conditional(ifIndex: number | undefined): Record<string, string> {
  if (ifIndex === undefined) return {};
  checkNumber("if_index", ifIndex ?? 0);
  return ifIndex ? { "If-Match": `"${ifIndex}"` } : { "If-None-Match": "*" };
}
