/**
 * Makes contexts and search results printable and iterable. What is added is not enumerable, so the results stay plain objects:
 * `JSON.stringify`, spreading and `assert.deepStrictEqual` see only the fields of the response.
 */

import type * as wire from "./wire.ts";

/** What a context has besides the fields of the response. */
export interface ContextText {
  /** The whole context as one text for a prompt; the same as `context` and `String(...)`. */
  readonly text: string;
}

export interface ContextResult extends wire.Context, ContextText {}

/** What a search found, best first. Iterate over it, or use the array `results`. */
export interface MessageHits extends wire.SearchResults, Iterable<wire.HitView> {}

/** Documents that were found. Iterate over it, or use the array `results`. */
export interface DocumentHits extends wire.DocumentResults, Iterable<wire.DocumentHitView> {}

/** Give a context `text` and `toString`. */
export function addContextText<T extends { context: string }>(context: T): T & ContextText {
  Object.defineProperty(context, "text", { get: () => context.context, configurable: true });
  return defineMethod(context, "toString", () => context.context) as T & ContextText;
}

/** Make the hits of a search iterable and printable. */
export function toMessageHits(response: wire.SearchResults): MessageHits {
  return toHits(response, formatHit);
}

/** Format a hit like a line of a context. */
function formatHit(hit: wire.HitView): string {
  const source = [hit.file, hit.page && `page ${hit.page}`, hit.headings?.join(" > ") ?? hit.heading];
  if (hit.file) return `[${source.filter(Boolean).join(", ")}] ${hit.text}`;
  return `[${hit.timestamp.slice(0, 10)}] ${describeOrigin(hit)}: ${hit.text}`;
}

/** Return the role of a message, or else the kind of the hit. */
function describeOrigin({ kind, role, current }: wire.HitView): string {
  if (!kind || kind === "messages") return role;
  return kind.replace(/s$/, "") + (current === false ? " (not true now)" : "");
}

/** Make the documents of a search iterable and printable. */
export function toDocumentHits(response: wire.DocumentResults): DocumentHits {
  return toHits(
    response,
    (hit: wire.DocumentHitView) => `${[...hit.namespace, hit.key].join("/")}: ${JSON.stringify(hit.value)}`,
  );
}

function toHits<Hit extends object, T extends { results: Hit[] }>(
  response: T,
  format: (hit: Hit) => string,
): T & Iterable<Hit> {
  for (const hit of response.results) defineMethod(hit, "toString", () => format(hit));
  defineMethod(response, "toString", () => response.results.map(format).join("\n") || "(no hits)");
  return defineMethod(response, Symbol.iterator, () => response.results.values()) as T & Iterable<Hit>;
}

function defineMethod<T extends object>(target: T, name: PropertyKey, value: () => unknown): T {
  return Object.defineProperty(target, name, { value, configurable: true, writable: true });
}
