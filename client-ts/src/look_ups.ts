/** A look-up by itself: the tool `search_memory` for a host that builds its own prompts. */

import { CALL_OPTIONS, fieldNames } from "./arguments.ts";
import { type ApiCall, type AsOf, type CallOptions, formatTime, type Time } from "./call.ts";
import { LOOK_UP } from "./routes.ts";
import type * as wire from "./wire.ts";

/** The arguments of the tool, and the options of a prompt that apply to it. */
export interface LookUpOptions extends Omit<wire.LookUpBody, "now">, CallOptions {
  /** What "last week" in the query is relative to. */
  now?: Time;
  /** Reads the memory as it was at this log index or time. */
  as_of?: AsOf;
}

export const LOOK_UP_OPTIONS: readonly string[] = [
  ...fieldNames<Omit<LookUpOptions, keyof CallOptions>>({
    query: true,
    exact: true,
    speaker: true,
    since: true,
    until: true,
    brief: true,
    read: true,
    offset: true,
    agent_id: true,
    project: true,
    other_agent_ids: true,
    shared: true,
    max_tokens: true,
    limit: true,
    recall: true,
    private: true,
    files: true,
    profile: true,
    now: true,
    time_zone: true,
    as_of: true,
  }),
  ...CALL_OPTIONS,
];

/** Return the call for a look-up. */
export function buildLookUpCall(userId: string, options: LookUpOptions): ApiCall {
  const { signal, timeoutMs, as_of, now, ...fields } = options;
  const body = { ...fields, now: now === undefined ? undefined : formatTime(now) };
  return { route: LOOK_UP, pathParams: [userId], query: { as_of }, body, signal, timeoutMs };
}
