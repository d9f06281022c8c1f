/** Documents: JSON values under keys, which change in place. */

import { CALL_OPTIONS, checkNumber, checkOptions, checkType, OWNER_IDS, toArray } from "./arguments.ts";
import { type AsOf, type CallOptions, checkIdentifier, formatValue, type OwnerIds } from "./call.ts";
import { InvalidError, NotFoundError, TooLargeError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import { Pages } from "./pagination.ts";
import { pickOwnerIds } from "./search_context.ts";
import { type DocumentHits, toDocumentHits } from "./results.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

const BATCH_OPS_MAX = 500;
/** Size of the JSON: a node accepts 2 MiB. */
const BATCH_BYTES_MAX = 1_500_000;

/** A number of documents that always fits into one response, however large they are. */
const SAFE_PAGE_SIZE = 50;

const READ_OPERATIONS = new Set(["get", "search", "namespaces"]);

/** Return the given field names plus the owner ids. */
const withOwnerFields = <T>(fields: Record<Exclude<keyof T, keyof OwnerIds>, true>) => [...Object.keys(fields), ...OWNER_IDS];

const PUT_FIELDS = withOwnerFields<Omit<wire.PutOp, "namespace" | "key" | "value">>({
  index: true,
  expires_in_s: true,
  if_index: true,
});

/** The fields of each operation. */
const OPERATION_FIELDS: Record<keyof wire.DocumentOp, readonly string[]> = {
  get: withOwnerFields<wire.DocumentName>({ namespace: true, key: true }),
  put: ["namespace", "key", "value", ...PUT_FIELDS],
  delete: withOwnerFields<wire.DeleteOp>({ namespace: true, key: true, if_index: true }),
  touch: withOwnerFields<wire.TouchOp>({ namespace: true, key: true, expires_in_s: true }),
  search: withOwnerFields<wire.DocumentsQuery>({
    filter: true,
    offset: true,
    limit: true,
    prefix: true,
    query: true,
    min_score: true,
    questions_last: true,
  }),
  namespaces: withOwnerFields<wire.NamespacesQuery>({ prefix: true, suffix: true, max_depth: true, limit: true, offset: true }),
};

/** An operation in the API's format. Without a namespace it applies to this one: `{ get: { key: "home" } }`. */
export type Operation = { readonly [Name in keyof wire.DocumentOp]?: Partial<NonNullable<wire.DocumentOp[Name]>> };

export interface PutOptions extends Omit<wire.NewDocument, "value" | "user_id" | "agent_id">, CallOptions {
  /** The version that the document must have; 0: it must not exist. */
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
  #transport: Transport;
  #owner: OwnerIds;

  /** `owner` is for the namespace, if a write creates it. */
  constructor(transport: Transport, namespace: readonly string[], owner: OwnerIds) {
    this.namespace = checkNamespace(namespace);
    this.#transport = transport;
    this.#owner = pickOwnerIds(checkOptions("engram.documents", owner, OWNER_IDS));
  }

  /**
   * Create or replace a document, and return its version, which is a log index. Every string in the value is searchable, or only
   * those at the paths in `index`, such as `a.b` or `a[*].b`.
   */
  async put(key: string, value: wire.NewDocument["value"], options: PutOptions = {}): Promise<number> {
    options = checkOptions("documents.put", options, [...PUT_FIELDS, ...CALL_OPTIONS]);
    const { signal, timeoutMs, if_index, ...rest } = options;
    const { headers } = await this.#transport.requestWithOutcome({
      route: routes.PUT_DOCUMENT,
      pathParams: this.#pathParams(key),
      body: { value, ...rest, ...this.#owner },
      headers: buildConditionalHeaders(if_index),
      writtenIds: [key],
      signal,
      timeoutMs,
    });
    return Number(headers.get("Engram-Index"));
  }

  /** Return a document; undefined if there is none, or if it has expired. */
  async get(key: string, options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.DocumentView | undefined> {
    options = checkOptions("documents.get", options, ["as_of", ...CALL_OPTIONS]);
    const { as_of, ...rest } = options;
    const call = {
      ...rest,
      route: routes.GET_DOCUMENT,
      pathParams: this.#pathParams(key),
      owner: this.#owner,
      query: { as_of },
    };
    try {
      return await this.#transport.request(call);
    } catch (error) {
      if (error instanceof NotFoundError && error.code === "document_not_found") return undefined;
      throw error;
    }
  }

  /** Erase a document with all its versions, and return whether it existed. `if_index`: only if it has this version. */
  async delete(key: string, options: { if_index?: number } & CallOptions = {}): Promise<boolean> {
    options = checkOptions("documents.delete", options, ["if_index", ...CALL_OPTIONS]);
    const { if_index, ...rest } = options;
    const headers = buildConditionalHeaders(if_index);
    return await this.#transport.delete({
      ...rest,
      route: routes.DELETE_DOCUMENT,
      owner: this.#owner,
      pathParams: this.#pathParams(key),
      headers,
      writtenIds: [key],
    });
  }

  /**
   * Return the most relevant documents, best first; without a query, the most recently changed. `filter` is a condition on the
   * value: `{ eq: { city: "Porto" } }`. With a query, `min_score` leaves out weak hits, and `questions_last` puts documents that
   * only ask something after those that state something.
   */
  async search(query?: string, options: DocumentSearchOptions = {}): Promise<DocumentHits> {
    options = checkOptions("documents.search", options, ["top_k", "as_of", ...OPERATION_FIELDS.search, ...CALL_OPTIONS]);
    const { signal, timeoutMs, as_of, top_k = 10, ...rest } = options;
    checkType("query", query, "string");
    const body = { prefix: this.namespace, query, limit: top_k, ...rest, ...this.#owner };
    const call = { route: routes.SEARCH_DOCUMENTS, query: { as_of }, signal, timeoutMs };
    try {
      return toDocumentHits(await this.#transport.request({ ...call, body }));
    } catch (error) {
      if (!(error instanceof TooLargeError && error.code === "answer_too_large")) throw error;
    }
    const pages: wire.DocumentResults[] = [];
    for (let start = 0; start < body.limit; start += SAFE_PAGE_SIZE) {
      const page = { limit: Math.min(SAFE_PAGE_SIZE, body.limit - start), offset: (body.offset ?? 0) + start };
      pages.push(await this.#transport.request({ ...call, body: { ...body, ...page } }));
      if (pages.at(-1)!.results.length < page.limit) break;
    }
    // Writes can shift the pages.
    const hits = new Map(pages.flatMap((page) => page.results).map((hit) => [JSON.stringify([hit.namespace, hit.key]), hit]));
    return toDocumentHits({ ...pages[0], results: [...hits.values()] });
  }

  /**
   * List the non-empty namespaces at and below this one, in order; `*` matches any label. `suffix` filters by the last labels.
   * `max_depth` truncates them to that many labels and removes duplicates.
   */
  namespaces(options: { suffix?: readonly string[]; max_depth?: number } & CallOptions = {}): Pages<string[]> {
    options = checkOptions("documents.namespaces", options, ["suffix", "max_depth", ...CALL_OPTIONS]);
    const { signal, timeoutMs, suffix = [], max_depth } = options;
    const query = { prefix: this.namespace.join(".") || null, suffix: checkNamespace(suffix).join(".") || null, max_depth };
    return new Pages(
      this.#transport,
      { route: routes.LIST_NAMESPACES, owner: this.#owner, query, signal, timeoutMs },
      (page: wire.NamespaceList) => page.namespaces,
    );
  }

  /** Return what happened to the documents of this namespace, without those below it: each version is an event. */
  history(options: { order?: "asc" | "desc" } & CallOptions = {}): Pages<wire.EventView> {
    options = checkOptions("documents.history", options, ["order", ...CALL_OPTIONS]);
    const { order, ...rest } = options;
    const call = {
      ...rest,
      route: routes.GET_DOCUMENTS_HISTORY,
      pathParams: [this.#namespacePath()],
      owner: this.#owner,
      query: { order },
    };
    return new Pages(this.#transport, call, (page: wire.EventHistory) => page.events);
  }

  /** Return which documents of this namespace changed between two moments, with both values. */
  async diff(since: AsOf, until?: AsOf, options: CallOptions = {}): Promise<wire.DocumentsDifferenceView> {
    options = checkOptions("documents.diff", options);
    const query = { from: since, to: until };
    const call = {
      ...options,
      route: routes.GET_DOCUMENTS_DIFFERENCE,
      pathParams: [this.#namespacePath()],
      owner: this.#owner,
      query,
    };
    return await this.#transport.request(call);
  }

  /**
   * Run several operations, and return their results in order. Reads see the state before the writes; of two writes to one document
   * the last wins. A rejected operation has a `problem` in its result. More than 500 operations (or 1.5 MB) are split into several
   * requests.
   */
  async batch(operations: readonly Operation[], options: CallOptions = {}): Promise<wire.OpResult[]> {
    options = checkOptions("documents.batch", options);
    const results: wire.OpResult[] = [];
    for (
      const batch of splitIntoBatches(toArray("operations", operations).map((operation) => this.#withNamespace(operation)))
    ) {
      const body = `{"ops":[${batch.map((operation) => operation.json).join()}]}`;
      const response = await this.#transport.request<wire.DocumentsDone>({ ...options, route: routes.CHANGE_DOCUMENTS, body });
      response.results.forEach((result, index) => results[batch[index]!.position] = result);
    }
    return results;
  }

  #pathParams(key: string): string[] {
    return [this.#namespacePath(), key];
  }

  #namespacePath(): string {
    if (this.namespace.length) return this.namespace.join(".");
    throw new InvalidError('a document has a namespace of 1 to 16 labels: engram.documents(["users", "ann"])');
  }

  /** Fill in this namespace and its owner, unless the operation names a namespace itself. */
  #withNamespace(operation: Operation): object {
    if (typeof operation !== "object" || operation === null) {
      throw new InvalidError(`an operation is ${formatValue(operation)}; it takes an object, such as { get: { key: "home" } }`);
    }
    checkOptions("an operation", operation, Object.keys(OPERATION_FIELDS));
    const entries = Object.entries(operation).filter(([, parameters]) => parameters !== undefined).map(([name, parameters]) => {
      const fields = checkOptions(`the operation ${name}`, parameters, OPERATION_FIELDS[name as keyof Operation]);
      const namespaceField = name === "search" || name === "namespaces" ? "prefix" : "namespace";
      const hasOwnNamespace = (fields as Record<string, unknown>)[namespaceField];
      return [name, hasOwnNamespace ? fields : { ...fields, [namespaceField]: this.namespace, ...this.#owner }];
    });
    return Object.fromEntries(entries);
  }
}

interface EncodedOperation {
  /** Position in the caller's list of operations. */
  position: number;
  json: string;
}

/** Split the operations into as few requests as possible. Reads come first, so that they see the state before the writes. */
function* splitIntoBatches(operations: readonly object[]): Generator<EncodedOperation[], void, undefined> {
  const isRead = (position: number) => Object.keys(operations[position]!).every((name) => READ_OPERATIONS.has(name));
  const positions = [...operations.keys()];
  let batch: EncodedOperation[] = [];
  let size = 0;
  for (const position of [...positions.filter(isRead), ...positions.filter((position) => !isRead(position))]) {
    const json = JSON.stringify(operations[position]);
    const length = new TextEncoder().encode(json).length;
    if (batch.length === BATCH_OPS_MAX || (batch.length && size + length > BATCH_BYTES_MAX)) {
      yield batch;
      [batch, size] = [[], 0];
    }
    batch.push({ position, json });
    size += length;
  }
  if (batch.length) yield batch;
}

/** Check the labels of a namespace and return them. They must not contain dots, which separate labels in a path. */
function checkNamespace(labels: readonly string[]): readonly string[] {
  if (!Array.isArray(labels)) throw new InvalidError(`namespace is ${formatValue(labels)}; it takes an array of labels`);
  for (const label of labels) {
    if (checkIdentifier("a label of the namespace", label) && !label.includes(".")) continue;
    throw new InvalidError(`a label of the namespace is ${formatValue(label)}; it takes a text without dots`);
  }
  return labels;
}

/** Return the headers that make a write conditional on a version; 0: on the document not existing. */
function buildConditionalHeaders(ifIndex: number | undefined): Record<string, string> {
  if (ifIndex === undefined) return {};
  checkNumber("if_index", ifIndex ?? 0);
  return ifIndex ? { "If-Match": `"${ifIndex}"` } : { "If-None-Match": "*" };
}
