/** A call: the parts of a request that are the same for every node and every retry. */

import { InvalidError } from "./errors.ts";
import type { OwnerIds } from "./questions.ts";
import type { Route } from "./routes.ts";

/** A `Date` is sent with the offset of this machine, which says whose "yesterday" is meant; a text is sent as it is. */
export type Time = Date | string;

/** The past state to read, as a log index or a time. */
export type AsOf = number | Time;

/** Options of every call. */
export interface CallOptions {
  /** Ends the call, even during a wait. A write may have taken effect. */
  signal?: AbortSignal;
  /** How long the call may take, including retries; else as the client says. */
  timeoutMs?: number;
}

export type Query = Record<string, string | number | boolean | Date | null | undefined>;

/** A request that can be retried, on any node, and takes effect once. */
export interface Call extends CallOptions {
  route: Route;
  /** The ids in the path. */
  inside?: readonly string[];
  /** Parameters; those that are undefined or null are left out. */
  query?: Query;
  /** JSON as a text, or a value to encode. */
  body?: unknown;
  headers?: Record<string, string>;
  /** The user and agent that the session or namespace in the path must have. */
  owner?: OwnerIds;
  /** The ids of what it writes. */
  written?: readonly string[];
}

/** Length of a percent-encoded query. Nodes accept request lines of up to 8 190 bytes, which contain ids, too. */
const QUESTION_BYTES_MAX = 4_000;

/** Return path and query. */
export function targetOf({ route: [, path], inside = [], query = {}, owner }: Call): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries({ ...query, ...owner })) {
    if (value !== undefined && value !== null) parameters.set(name, parameterOf(name, value));
  }
  const ids = inside.map(segment);
  const said = parameters.toString();
  return path.replace(/{}/g, () => ids.shift()!) + (said && `?${said}`);
}

function parameterOf(name: string, value: unknown): string {
  if (value instanceof Date) return when(value);
  if (typeof value !== "function" && !String(value).startsWith("[object ")) return String(value);
  if (typeof value === "string") return value;
  throw new InvalidError(`${name} is ${shown(value)}; it takes a single value, and options are the last argument`);
}

/** Return an id as a path segment. `fetch` takes dots for steps in the path, even percent-encoded ones. */
function segment(id: string): string {
  identifierOf("id", id);
  if (/^\.{0,2}$/.test(id)) {
    throw new InvalidError(`id is ${JSON.stringify(id)}; it takes 1 to 200 characters, other than "." and ".."`);
  }
  try {
    return encodeURIComponent(id);
  } catch {
    throw new InvalidError(`id is ${JSON.stringify(id)}, which is not valid Unicode`);
  }
}

/** Return an id that was given as `name`; many programs use numbers, which are refused. */
export function identifierOf(name: string, id: unknown): string {
  if (typeof id === "string") return id;
  throw new InvalidError(`${name} is ${shown(id)}; it takes a text, such as ${JSON.stringify(String(id).slice(0, 200))}`);
}

/** Return an id that was given as such, or as the object that has it. */
export function idOf(value: string | { id: string }): string {
  return identifierOf("id", (value as { id?: string } | null)?.id ?? value);
}

/** Return the beginning of a value as JSON, for an error. */
export function shown(value: unknown): string {
  return (JSON.stringify(value) ?? String(value)).slice(0, 200);
}

/** Return a time as nodes take it. `toISOString` would say UTC, and lose in whose day it is. */
export function when(time: Time): string {
  if (typeof time === "string") return time;
  if (!(time instanceof Date) || Number.isNaN(time.getTime())) {
    throw new InvalidError(`a time is ${shown(time)}; it takes a valid Date, or a text such as "2026-05-01T09:30:00+02:00"`);
  }
  const minutes = -time.getTimezoneOffset();
  const local = new Date(time.getTime() + minutes * 60_000).toISOString().slice(0, -1);
  const two = (value: number) => String(Math.trunc(Math.abs(value))).padStart(2, "0");
  return `${local}${minutes < 0 ? "-" : "+"}${two(minutes / 60)}:${two(minutes % 60)}`;
}

/** Cut a query to what fits into the request line: its beginning usually names the subject. */
export function brief(question: string | undefined): string | undefined {
  const written = new URLSearchParams({ q: question ?? "" }).toString().slice(2);
  if (written.length <= QUESTION_BYTES_MAX) return question;
  const cut = written.slice(0, QUESTION_BYTES_MAX).replace(/%.?$/, "");
  return new URLSearchParams(`q=${cut}`).get("q")!.replace(/\uFFFD$/, ""); // half a character at the end
}
