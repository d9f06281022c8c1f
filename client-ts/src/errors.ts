/**
 * The errors, sorted by what the caller can do about them. They have the names of the Python client.
 *
 *     EngramError                 itself with code `internal`: the node failed, and its log says why
 *         RequestError            the request cannot be served as it stands; nothing was written
 *             InvalidError        a value is malformed or out of range
 *             NotFoundError       the session, message or fact is unknown
 *             ConflictError       something else exists already under this id
 *             TooLargeError       over a limit
 *             DeniedError         the key does not permit it, or the node does not accept the host name in the URL
 *         UnavailableError        no node accepted it in time; nothing was written
 *         OutcomeUnknownError     it may have been written; retry it with the same ids
 *         StrangerError           the answer does not come from an engram node
 */

/** The fields of an error other than its message. */
export interface ErrorDetails {
  code?: string;
  status?: number;
  requestId?: string;
  ids?: readonly string[];
}

/** Base of all errors of engram. */
export class EngramError extends Error {
  // A string literal, because minifiers rename classes.
  override name = "EngramError";
  /** The human-readable description. */
  readonly detail: string;
  /** The stable, machine-readable code: docs/errors.md lists all of them. Empty if no node responded. */
  readonly code: string;
  /** 0 if no node answered. */
  readonly status: number;
  /** Identifies the request in the node's log. */
  readonly requestId: string;
  /** The ids of what was to be written, in order; a write that is repeated with them takes effect once. */
  readonly ids: readonly string[];

  constructor(detail: string, { code = "", status = 0, requestId = "", ids = [] }: ErrorDetails = {}) {
    super(code ? `${detail} (${code})` : detail);
    this.detail = detail;
    this.code = code;
    this.status = status;
    this.requestId = requestId;
    this.ids = ids;
  }
}

/** The request cannot be served as it stands; nothing was written. */
export class RequestError extends EngramError {
  override name = "RequestError";
}

/** A value is malformed or out of range; the message names the field, the value and the limit. */
export class InvalidError extends RequestError {
  override name = "InvalidError";
}

/** The session, message or fact is unknown: code `session_not_found` and so on. */
export class NotFoundError extends RequestError {
  override name = "NotFoundError";
}

/** Something else exists already under this id: code `message_conflict`, `session_conflict`, and so on. */
export class ConflictError extends RequestError {
  override name = "ConflictError";
}

/** Over a limit, which the message names. */
export class TooLargeError extends RequestError {
  override name = "TooLargeError";
}

/** The key does not permit it, or the node does not accept the host name in the URL. */
export class DeniedError extends RequestError {
  override name = "DeniedError";
}

/** No node accepted the request in time; the message has the last response of each. Nothing was written. */
export class UnavailableError extends EngramError {
  override name = "UnavailableError";
}

/** The outcome of a write is unknown, because its response was lost. Retried with the same `ids`, it takes effect once. */
export class OutcomeUnknownError extends EngramError {
  override name = "OutcomeUnknownError";
}

/** The response does not come from an engram node, but from another program or a proxy. */
export class StrangerError extends EngramError {
  override name = "StrangerError";
}
