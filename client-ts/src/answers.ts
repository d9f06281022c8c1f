/** Reads errors out of answers, and out of what `fetch` throws. */

import {
  ConflictError,
  DeniedError,
  EngramError,
  InvalidError,
  NotFoundError,
  StrangerError,
  TooLargeError,
  UnavailableError,
} from "./errors.ts";
import type { Problem } from "./wire.ts";

/** An answer that was read to its end. */
export interface Answer {
  response: Response;
  text: string;
}

/** There is no answer. */
export interface Silence {
  reason: string;
  /** A node may have received the request. */
  wasSent: boolean;
  /** The machine is up, but nothing listens at this port. */
  isRefused: boolean;
  /** The node's certificate is not trusted, which no retry changes. */
  isUntrusted: boolean;
}

/** Other 4xx are InvalidError, other 5xx UnavailableError. */
const KINDS: Record<number, typeof EngramError> = {
  401: DeniedError,
  403: DeniedError,
  404: NotFoundError,
  409: ConflictError,
  412: ConflictError,
  413: TooLargeError,
  421: DeniedError,
  500: EngramError,
};

/** Replaces the node's own message, which is about HTTP headers. */
const NO_KEY = "this node asks for a key: give the client `key`, or set ENGRAM_KEY; `engram key make` makes one";

const SHOWN_CHARACTERS_MAX = 80;

// How Node, Bun and Deno name the reasons. Browsers name none, so that a write may have been sent for all that is known.
const REFUSED = /ECONNREFUSED|ConnectionRefused|Connection refused/i;
const UNSENT = /ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|CONNECT_TIMEOUT|FailedToOpenSocket|\(Connect\)|bad port/;
const UNTRUSTED = /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_|ALTNAME|invalid peer certificate/;

/** Return the value of a JSON text; undefined if it is none. */
export function parsed<T>(text: string): T | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Return the problem details in an answer; undefined if it has none, so that it does not come from an engram node. */
export function problemOf(text: string): Problem | undefined {
  const said = parsed<Problem>(text);
  return typeof said?.code === "string" && typeof said.detail === "string" ? said : undefined;
}

/** Return the error for an answer that is none of success. `node` is where it came from. */
export function errorOf({ response: { status }, text }: Answer, node: string, hadKey: boolean): EngramError {
  const problem = problemOf(text);
  if (!problem) return stranger(node, status, text);
  const Kind = KINDS[status] ?? (status < 500 ? InvalidError : UnavailableError);
  const detail = status === 401 && !hadKey ? NO_KEY : problem.detail;
  return new Kind(detail, { code: problem.code, status, requestId: problem.request_id });
}

/** Return the error for an answer that does not come from an engram node. */
export function stranger(node: string, status: number, text: string): StrangerError {
  const said = text.split(/\s+/).join(" ").trim();
  const quoted = said.length > SHOWN_CHARACTERS_MAX ? `${said.slice(0, SHOWN_CHARACTERS_MAX)}...` : said;
  const detail = `what answers at ${node} with status ${status} is no engram node: ${JSON.stringify(quoted)}`;
  return new StrangerError(detail, { status });
}

/** Return what an error of `fetch` means. */
export function silenceOf(error: unknown): Silence {
  const reason = reasonOf(error);
  const isRefused = REFUSED.test(reason);
  return { reason, isRefused, isUntrusted: UNTRUSTED.test(reason), wasSent: !isRefused && !UNSENT.test(reason) };
}

/** Why `fetch` failed is in `cause`, or with Bun in `code`. Deno adds the whole URL, with ids and questions: they are cut out. */
function reasonOf(error: unknown): string {
  const { message, code, cause } = error as Error & { code?: unknown; cause?: { code?: string; message?: string } };
  const said = [message, typeof code === "string" && code, cause?.code, cause?.message].filter(Boolean).join(": ");
  const reason = said.replace(/ for url \(\S*/, ":").replace(/(https?:\/\/[^/\s]+)\S*/g, "$1");
  // Browsers do not tell whether nothing is there, or whether a node refuses pages of this origin.
  return "document" in globalThis ? `${reason}; if a node is there, ENGRAM_CORS_ORIGINS must name this page's origin` : reason;
}
