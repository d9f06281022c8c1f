/** The calls that change a stored session or message. */

import { CALL_OPTIONS, checkType } from "./arguments.ts";
import type { ApiCall, CallOptions } from "./call.ts";
import { InvalidError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

export interface ChangeOptions extends CallOptions {
  /** Throw a `ConflictError` if the version is another one. */
  if_version?: number;
}

/** What to change of a session. Null removes the title, a label or the project. */
export interface SessionUpdate extends wire.SessionChange, ChangeOptions {
  title?: string | null;
}

/** What to change of a message. Null removes a label or the data. */
export interface MessageUpdate extends wire.MessageChange, ChangeOptions {}

const CHANGE_OPTIONS = ["if_version", ...CALL_OPTIONS];
export const SESSION_UPDATE_OPTIONS: readonly string[] = [
  "title",
  "metadata",
  "project",
  "recall",
  "user_id",
  ...CHANGE_OPTIONS,
];
export const MESSAGE_UPDATE_OPTIONS: readonly string[] = [
  "content",
  "metadata",
  "data",
  "private",
  "recall",
  ...CHANGE_OPTIONS,
];

/** Send the fields of `update` as a patch, and return the version that results. */
export async function sendPatch(transport: Transport, call: ApiCall, update: ChangeOptions): Promise<number> {
  const { if_version, signal, timeoutMs, ...body } = update;
  checkType("if_version", if_version, "number");
  if (Object.values(body).every((value) => value === undefined)) throw new InvalidError("nothing is given to change");
  const condition: Record<string, string> = typeof if_version === "number" ? { "If-Match": `"${if_version}"` } : {};
  const { headers } = await transport.requestWithOutcome({ ...call, body, headers: condition, signal, timeoutMs });
  return Number(headers.get("ETag")!.replace(/\D/g, ""));
}
