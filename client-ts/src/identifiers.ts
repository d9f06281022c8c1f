/** Generates ids where the caller gives none, before the first attempt: so a write that is retried takes effect once. */

import { sha256 } from "./sha256.ts";

const UUID_PATTERN = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/** Return a UUID of version 7 (RFC 9562): one that was made a millisecond later is greater. */
export function newId(): string {
  const bytes = crypto.getRandomValues(new Uint8Array(10));
  bytes[0] = bytes[0]! & 0x0f | 0x70;
  bytes[2] = bytes[2]! & 0x3f | 0x80;
  const digits = [...bytes].map((byte) => byte.toString(16).padStart(2, "0"));
  const text = Date.now().toString(16).padStart(12, "0") + digits.join("");
  return text.replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/**
 * Return the id of the session that `user.add` writes to, or of the one that an agent has for the user. It is a hash, because the ids
 * of erased sessions are kept. Stored data, the node and the Python client depend on this formula.
 */
export function defaultSessionId(userId: string, agentId?: string | null): string {
  const agentPart = typeof agentId === "string" ? `.default-${sha256(`engram default agent:${agentId}`).slice(0, 16)}` : "";
  return `user-${sha256(`engram default session:${userId}`).slice(0, 32)}${agentPart}`;
}

/** Return whether a text has the form of an id from `newId`. */
export function isUuid(text: string): boolean {
  return UUID_PATTERN.test(text);
}
