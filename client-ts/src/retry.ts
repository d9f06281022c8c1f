/**
 * The retry policy: when a call is retried, and on which node. It is that of the Python client, with the same constants.
 *
 * Each known node is tried once, without a pause in between; then comes a backoff. It begins short, because a cluster has a new
 * leader after 0.1 to 0.5 seconds.
 */

import { type Answer, errorOf, problemOf, type Silence } from "./answers.ts";
import type { Call } from "./call.ts";
import { type EngramError, OutcomeUnknownError, StrangerError, UnavailableError } from "./errors.ts";
import type { Nodes } from "./nodes.ts";

/** The first backoff, and the longest: each is twice the one before, less a random jitter of up to a quarter. */
export const WAIT_MS = 50;
const WAIT_MS_MAX = 2_000;

/**
 * How long a node may be silent at the first attempt, if it is the only one, and if it is one of several: its machine may be down,
 * or hang. Doubled after each attempt without an answer, because some requests take long.
 */
export const PATIENCE_MS = 10_000;
const PATIENCE_MS_OF_SEVERAL = 3_000;

/** What a slow node processes: it gets more time for a larger body, whose texts are tokenized and embedded. */
const BYTES_A_MS = 250;

/** How long a node on this machine may take to begin to listen; after that it counts as not started. */
const START_MS_MAX = 5_000;
const START = "start a node with `engram serve`";

const AGAIN = new Set([408, 429, 502, 503, 504]);
/** Statuses after which the outcome is unknown: the node may have processed the request. */
const UNSETTLED = new Set([502, 504]);
/** Codes of 503 answers that are permanent, so that a retry is useless. */
const LASTING = new Set(["not_clustered"]);
/** Codes for which `Retry-After` is ignored: it has whole seconds, and these states usually end sooner. */
const OWN_PACE = new Set(["no_leader", "not_ready"]);

/** One call, from the first attempt to its answer or error. Its methods record a failure, and return how long to wait then. */
export class Trial {
  /** The node to try now. */
  node: string;
  /** An attempt may have taken effect although its answer was lost. */
  mayBeDone = false;
  /** The only node is on this machine, and has never answered any call. */
  isUnstarted: boolean;
  #call: Call;
  #nodes: Nodes;
  #timeoutMs: number;
  #startedMs: number;
  #patienceMs: number;
  #waitMs = WAIT_MS;
  #toldToWaitMs = 0;
  #asked = new Set<string>();
  #words = new Map<string, string>();
  #latest: EngramError | undefined;

  constructor(call: Call, nodes: Nodes, timeoutMs: number, bodyLength: number) {
    this.node = nodes.first(call.route[2]);
    this.isUnstarted = nodes.mayBeUnstarted;
    this.#call = call;
    this.#nodes = nodes;
    this.#timeoutMs = timeoutMs;
    this.#startedMs = performance.now();
    this.#patienceMs = (nodes.urls.length > 1 ? PATIENCE_MS_OF_SEVERAL : PATIENCE_MS) + bodyLength / BYTES_A_MS;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedMs;
  }

  /** No time is left for another attempt. Timers may fire a millisecond early, and a backoff is longer than `WAIT_MS / 2`. */
  get #isLast(): boolean {
    return this.elapsedMs + WAIT_MS / 2 >= this.#timeoutMs;
  }

  /** How long the node may be silent in the next attempt. */
  get silenceMs(): number {
    return Math.max(1, Math.min(this.#timeoutMs - this.elapsedMs, this.#patienceMs));
  }

  /** Return the last answer of a node, or why there was none. */
  wordOf(node: string): string {
    return this.#words.get(node) ?? "";
  }

  /** No answer came. */
  lose({ reason, wasSent, isRefused, isUntrusted }: Silence): number {
    if (isUntrusted && this.#nodes.urls.length === 1) { // waiting does not change that
      throw new StrangerError(`${this.node} shows a certificate that is not trusted: ${reason}`);
    }
    this.isUnstarted &&= isRefused;
    const word = this.isUnstarted ? `nothing listens there; ${START}` : reason;
    const earlier = this.#words.get(this.node) ?? word;
    if (this.#isLast && earlier !== word) {
      // The last attempt has only the time that is left, maybe a millisecond: the one before it tells the cause.
      this.#words.set(this.node, `${earlier}, and then ${word}`);
    } else {
      this.#words.set(this.node, word);
      this.#latest = undefined;
    }
    this.#patienceMs *= 2;
    const waitMs = this.#goOn(wasSent);
    if (this.isUnstarted && this.elapsedMs + waitMs >= START_MS_MAX) {
      throw new UnavailableError(`nothing listens at ${this.node}; ${START}`);
    }
    return waitMs;
  }

  /** The node answered with an error; one that is permanent is thrown. */
  refuse(answer: Answer, hadKey: boolean): number {
    this.isUnstarted = false;
    const { status, statusText, headers } = answer.response;
    const error = errorOf(answer, this.node, hadKey);
    if (!AGAIN.has(status) || LASTING.has(error.code)) throw error;
    this.#words.set(this.node, `${status} ${problemOf(answer.text)?.detail ?? statusText}`);
    this.#latest = error;
    if (!OWN_PACE.has(error.code)) {
      this.#toldToWaitMs = Math.max(this.#toldToWaitMs, 1000 * (Number(headers.get("Retry-After")) || 0));
    }
    return this.#goOn(UNSETTLED.has(status));
  }

  /** The node named the leader, which is tried next. */
  redirect(leader: string): number {
    this.#words.set(this.node, `says that ${leader} leads`);
    // It was asked just now, and did not lead or did not answer.
    if (this.#asked.has(leader) || leader === this.node) return this.#goOn(false);
    this.#asked.add(this.node);
    this.node = leader;
    return 0;
  }

  #goOn(isUnsettled: boolean): number {
    this.mayBeDone ||= isUnsettled;
    this.#asked.add(this.node);
    const others = this.#nodes.after(this.node);
    const following = others.find((url) => !this.#asked.has(url));
    if (following && this.elapsedMs < this.#timeoutMs) {
      this.node = following;
      return 0;
    }
    const waitMs = Math.max(this.#toldToWaitMs, this.#waitMs * (0.75 + Math.random() / 4));
    if (this.elapsedMs + waitMs >= this.#timeoutMs) throw this.#failure();
    this.#waitMs = Math.min(WAIT_MS_MAX, 2 * this.#waitMs);
    this.#toldToWaitMs = 0;
    this.#asked.clear();
    this.node = others[0] ?? this.node;
    return waitMs;
  }

  #failure(): EngramError {
    const words = [...this.#words].map(([node, word]) => `${node}: ${word}`).join("; ");
    const Kind = this.mayBeDone && this.#call.route[2] ? OutcomeUnknownError : UnavailableError;
    const { code = "", status = 0, requestId = "" } = this.#latest ?? {};
    const details = { code, status, requestId, ids: this.#call.written ?? [] };
    return new Kind(`no node took it within ${this.#timeoutMs / 1000} s: ${words}`, details);
  }
}
