/** Searches and contexts: of a session, or over all sessions of a user or an agent. */

import { CALL, checkType, namesOf, READ } from "./arguments.ts";
import { type AsOf, brief, type Call, type CallOptions, type Time, when } from "./call.ts";
import type { Route } from "./routes.ts";
import type * as wire from "./wire.ts";

/** Which sessions memories come from: this one, or all of its agent or user. */
export type Scope = "session" | "agent" | "user";

/** Whose sessions to search: `user_id`, `agent_id` or both. */
export interface OwnerIds {
  user_id?: string;
  agent_id?: string;
}

/** Return the ids that an owner has. */
export function ownerIdsOf({ user_id, agent_id }: wire.Owner): OwnerIds {
  return Object.fromEntries(Object.entries({ user_id, agent_id }).filter(([, id]) => id !== undefined && id !== null));
}

export interface SearchOptions extends Omit<wire.SearchQuery, "query" | "now" | "scope">, CallOptions {
  /** What "last week" in the query is relative to, in the time zone of its offset. */
  now?: Time;
  as_of?: AsOf;
}

export interface ContextOptions extends CallOptions {
  /** The budget, in tokens of cl100k_base: 8000 if left out. */
  max_tokens?: number;
  /** `openai` and `anthropic` add `messages`, which go into the next request to a model as they are. */
  format?: "text" | "openai" | "anthropic";
  /** How many memories at most. */
  long_term_top_k?: number;
  similarity_threshold?: number;
  now?: Time;
  /** Whether the context begins with the weekday and date. If left out, it does where `now` is given without `as_of`. */
  today?: boolean;
  as_of?: AsOf;
  explain?: boolean;
  /** False: without the node's reranker. */
  rerank?: boolean;
}

export const SEARCH_OPTIONS: readonly string[] = [
  ...namesOf<Omit<SearchOptions, keyof CallOptions>>({
    top_k: true,
    filter: true,
    min_score: true,
    relevant_only: true,
    repeats: true,
    rerank: true,
    explain: true,
    now: true,
    as_of: true,
  }),
  ...CALL,
];

export const CONTEXT_OPTIONS: readonly string[] = [
  ...namesOf<Omit<ContextOptions, keyof CallOptions>>({
    max_tokens: true,
    format: true,
    long_term_top_k: true,
    similarity_threshold: true,
    now: true,
    today: true,
    as_of: true,
    explain: true,
    rerank: true,
  }),
  "query",
  ...READ,
];

/** A context whose `messages`, and `system` for Anthropic, go into the next request to a model as they are. */
export interface ModelContext extends Omit<wire.Context, "messages" | "system"> {
  // Each SDK has types of its own for them.
  // deno-lint-ignore no-explicit-any
  messages: any[];
  system?: string;
}

/** Return the call for a search. */
export function searchOf(route: Route, inside: string[], query: string, asked: SearchOptions & { scope?: Scope }): Call {
  checkType("query", query, "string");
  const { signal, timeoutMs, as_of, now, ...rest } = asked;
  const body = { query, ...rest, ...(now === undefined ? {} : { now: when(now) }) };
  return { route, inside, query: { as_of }, body, signal, timeoutMs };
}

/** Return the call for a context. */
export function contextOf(
  route: Route,
  inside: string[],
  query: string | undefined,
  asked: ContextOptions & OwnerIds & { scope?: Scope },
): Call {
  checkType("query", query, "string", "number");
  const { signal, timeoutMs, ...rest } = asked;
  return { route, inside, query: { query: brief(query), ...rest }, signal, timeoutMs };
}

/** Return a context as models take it: they accept no null in place of a system prompt. */
export function readyFor({ format = "text" }: ContextOptions, found: wire.Context): wire.Context | ModelContext {
  if (format === "text") return found;
  const { system, messages, ...rest } = found;
  return { ...rest, messages: messages ?? [], ...(typeof system === "string" ? { system } : {}) };
}
