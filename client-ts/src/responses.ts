/** Converts error responses and `fetch` failures into the client's errors. */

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

/** A response whose body has been read completely. */
export interface BufferedResponse {
  response: Response;
  text: string;
}

/** Why a request got no response. */
export interface NetworkFailure {
  reason: string;
  /** A node may have received the request. */
  wasSent: boolean;
  /** The machine is up, but nothing listens at this port. */
  isRefused: boolean;
  /** The node's certificate is not trusted, which no retry changes. */
  isUntrusted: boolean;
}

/** Other 4xx are InvalidError, other 5xx UnavailableError. */
const ERRORS_BY_STATUS: Record<number, typeof EngramError> = {
  401: DeniedError,
  403: DeniedError,
  404: NotFoundError,
  409: ConflictError,
  412: ConflictError,
  413: TooLargeError,
  421: DeniedError,
  500: EngramError,
};

/** Replaces the node's own message, which is about HTTP headers. Other refusals of a request without a key name other cures. */
const MISSING_KEY_MESSAGE = "this node asks for a key: give the client `key`, or set ENGRAM_KEY; `engram key make` makes one";

const EXCERPT_CHARACTERS_MAX = 80;

// How Node, Bun and Deno report each cause. Browsers report none, so there any failed write may have been sent.
const REFUSED_PATTERN = /ECONNREFUSED|ConnectionRefused|Connection refused/i;
const UNSENT_PATTERN = /ENOTFOUND|EAI_AGAIN|EHOSTUNREACH|ENETUNREACH|CONNECT_TIMEOUT|FailedToOpenSocket|\(Connect\)|bad port/;
const UNTRUSTED_PATTERN = /SELF_SIGNED|UNABLE_TO_(GET|VERIFY)|CERT_|ALTNAME|invalid peer certificate/;

/** Parse JSON; return undefined if it is invalid. */
export function tryParseJson<T>(text: string): T | undefined {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Parse the problem details of a response; undefined if it has none, which means that no engram node sent it. */
export function parseProblem(text: string): Problem | undefined {
  const problem = tryParseJson<Problem>(text);
  return typeof problem?.code === "string" && typeof problem.detail === "string" ? problem : undefined;
}

/** Return the error for an unsuccessful response from `node`. */
export function errorFromResponse(
  { response: { status }, text }: BufferedResponse,
  node: string,
  hadKey: boolean,
): EngramError {
  const problem = parseProblem(text);
  if (!problem) return foreignResponseError(node, status, text);
  const ErrorClass = ERRORS_BY_STATUS[status] ?? (status < 500 ? InvalidError : UnavailableError);
  const lacksKey = status === 401 && !hadKey && problem.detail.startsWith("this node requires a key");
  const detail = lacksKey ? MISSING_KEY_MESSAGE : problem.detail;
  return new ErrorClass(detail, { code: problem.code, status, requestId: problem.request_id });
}

/** Return the error for a response that does not come from an engram node. */
export function foreignResponseError(node: string, status: number, text: string): StrangerError {
  const oneLine = text.split(/\s+/).join(" ").trim();
  const excerpt = oneLine.length > EXCERPT_CHARACTERS_MAX ? `${oneLine.slice(0, EXCERPT_CHARACTERS_MAX)}...` : oneLine;
  const detail = `what answers at ${node} with status ${status} is no engram node: ${JSON.stringify(excerpt)}`;
  return new StrangerError(detail, { status });
}

/** Classify an error that `fetch` threw. */
export function classifyFetchError(error: unknown): NetworkFailure {
  const reason = describeNetworkError(error);
  const isRefused = REFUSED_PATTERN.test(reason);
  return {
    reason,
    isRefused,
    isUntrusted: UNTRUSTED_PATTERN.test(reason),
    wasSent: !isRefused && !UNSENT_PATTERN.test(reason),
  };
}

/** The reason is in `cause`, or with Bun in `code`. Deno includes the full URL, whose ids and queries are removed here. */
function describeNetworkError(error: unknown): string {
  const { message, code, cause } = error as Error & { code?: unknown; cause?: { code?: string; message?: string } };
  const description = [message, typeof code === "string" && code, cause?.code, cause?.message].filter(Boolean).join(": ");
  const reason = description.replace(/ for url \(\S*/, ":").replace(/(https?:\/\/[^/\s]+)\S*/g, "$1");
  // Browsers do not distinguish an unreachable node from one that rejects this page's origin.
  return "document" in globalThis ? `${reason}; if a node is there, ENGRAM_CORS_ORIGINS must name this page's origin` : reason;
}
