/** Pins and unpins the facts of a session or of a user. */

import { CALL_OPTIONS } from "./arguments.ts";
import { type ApiCall, type CallOptions, extractId } from "./call.ts";
import { DeniedError } from "./errors.ts";
import { isUuid, newId } from "./identifiers.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

export interface PinOptions extends CallOptions {
  id?: string;
  /** The id of a fact that is erased in the same step. */
  replaces?: string;
}

export const PIN_OPTIONS: readonly string[] = ["id", "replaces", ...CALL_OPTIONS];

/** Pin a fact to the session or user that `target` names, and return its id. */
export async function pinFact(
  transport: Transport,
  target: ApiCall,
  body: object,
  { id = newId(), replaces, signal, timeoutMs }: PinOptions,
): Promise<string> {
  const call = { ...target, body: { ...body, id, replaces }, writtenIds: [id], signal, timeoutMs };
  const { headers } = await transport.requestWithOutcome(call);
  return decodeURIComponent(headers.get("Engram-Fact-Id") ?? id);
}

/** Send `call` with the id of a fact that is given as an id, a text or a view; return whether the fact existed. */
export async function unpinFact(
  transport: Transport,
  call: ApiCall,
  fact: string | wire.FactView,
  readFacts: () => Promise<wire.FactView[]>,
): Promise<boolean> {
  let id = extractId(fact);
  if (typeof fact === "string" && !isUuid(id)) {
    // A key that may not read can name a fact by its id only.
    const facts = await readFacts().catch((error) => error instanceof DeniedError ? undefined : Promise.reject(error));
    const match = facts?.find((pinned) => pinned.id === fact) ?? facts?.find((pinned) => pinned.fact === fact);
    if (match) id = match.id;
    else if (facts && /\s/.test(id.trim())) return false; // a text would stay in the log as an id
  }
  return await transport.delete({ ...call, pathParams: [...call.pathParams!, id] });
}
