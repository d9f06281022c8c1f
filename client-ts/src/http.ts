/** Sends one HTTP request to one node, with an idle timeout. */

import { type BufferedResponse, classifyFetchError, type NetworkFailure } from "./responses.ts";

/** The parameters of `send`. */
export interface NodeRequest {
  url: string;
  init: RequestInit;
  signal?: AbortSignal | undefined;
  /** How long to wait for the response, and between two chunks of its body. */
  idleTimeoutMs: number;
  /** Return the body of a successful response as a stream, for the caller to read. */
  isStream?: boolean;
}

export type SendOutcome = BufferedResponse & { stream?: BodyStream } | NetworkFailure;

/** The body of a response, read chunk by chunk. */
export class BodyStream {
  readonly headers: Headers;
  #reader: ReadableStreamDefaultReader<Uint8Array>;
  #watchdog: RequestWatchdog;

  constructor(response: Response, watchdog: RequestWatchdog) {
    this.headers = response.headers;
    this.#reader = response.body!.getReader();
    this.#watchdog = watchdog;
    // Deno does not always end a read when the signal of its request is aborted.
    watchdog.signal.addEventListener("abort", () => void this.#reader.cancel().catch(() => {}), { once: true });
  }

  /** Return the next chunk; undefined at the end. Rejects if none arrives within the timeout. */
  async read(idleTimeoutMs: number): Promise<Uint8Array | undefined> {
    const { value } = await this.#watchdog.withTimeout(idleTimeoutMs, this.#reader.read());
    this.#watchdog.signal.throwIfAborted();
    return value;
  }

  /** Read the rest of the body as text. */
  async text(idleTimeoutMs: number): Promise<string> {
    const decoder = new TextDecoder();
    let text = "";
    for (let chunk = await this.read(idleTimeoutMs); chunk; chunk = await this.read(idleTimeoutMs)) {
      text += decoder.decode(chunk, { stream: true });
    }
    return text + decoder.decode();
  }

  /** End the request. */
  close(): void {
    this.#watchdog.abort();
  }
}

/** Aborts a request when its caller aborts, or when the idle timeout expires. */
class RequestWatchdog {
  readonly signal: AbortSignal;
  hasTimedOut = false;
  #controller = new AbortController();

  constructor(callerSignal: AbortSignal | undefined) {
    this.signal = callerSignal ? AbortSignal.any([callerSignal, this.#controller.signal]) : this.#controller.signal;
  }

  /** Await `promise`, and abort the request if that takes too long. */
  async withTimeout<T>(idleTimeoutMs: number, promise: Promise<T>): Promise<T> {
    const timer = setTimeout(() => {
      this.hasTimedOut = true;
      this.#controller.abort();
    }, idleTimeoutMs);
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
    }
  }

  abort(): void {
    this.#controller.abort();
  }
}

/** Return the node's response, or why there is none. Throws only the caller's abort reason. */
export async function send(fetcher: typeof fetch, request: NodeRequest): Promise<SendOutcome> {
  const { url, signal, idleTimeoutMs, isStream } = request;
  signal?.throwIfAborted();
  const watchdog = new RequestWatchdog(signal);
  try {
    const init = { ...request.init, ...getNoCacheInit(), redirect: "manual", signal: watchdog.signal } as const;
    const response = await watchdog.withTimeout(idleTimeoutMs, fetcher(url, init));
    if (isStream && response.ok) return { response, text: "", stream: new BodyStream(response, watchdog) };
    return { response, text: response.body ? await new BodyStream(response, watchdog).text(idleTimeoutMs) : "" };
  } catch (error) {
    signal?.throwIfAborted();
    if (!watchdog.hasTimedOut) return classifyFetchError(error);
    return {
      reason: `no answer within ${Math.round(idleTimeoutMs) / 1000} s`,
      wasSent: true,
      isRefused: false,
      isUntrusted: false,
    };
  }
}

/** Wait, unless the caller aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    const onAbort = () => {
      clearTimeout(timer);
      reject(signal!.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", onAbort);
      resolve();
    }, ms);
    if (signal?.aborted) onAbort();
    else signal?.addEventListener("abort", onAbort, { once: true });
  });
}

let noCacheInit: RequestInit | undefined;

/** Next.js caches GET responses unless `cache` forbids it, but some edge workers reject this field. */
function getNoCacheInit(): RequestInit {
  if (!noCacheInit) {
    try {
      new globalThis.Request("http://localhost", { cache: "no-store" });
      noCacheInit = { cache: "no-store" };
    } catch {
      noCacheInit = {};
    }
  }
  return noCacheInit;
}
