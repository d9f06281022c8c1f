/** What a client knows of its node's absence, so that the calls of a chat do not each wait for it. As in the Python client. */

import { EngramError, OutcomeUnknownError, StrangerError, UnavailableError } from "./errors.ts";
import type { Session } from "./session.ts";
import { UnstoredTurns } from "./unstored_turns.ts";

/** How long a request waits if its chat can go on without memory. */
export const SHORT_WAIT_MS = 2_000;

/** How long a call waits to learn whether a node that has failed is back. */
const PROBE_WAIT_MS = 300;

/** How long a node is left alone that has answered the probe, and then failed again: it is overloaded, or has no leader. */
const PAUSE_MS = 10_000;

/** A distant node never answers a probe in time. So one call has the whole wait again after this many calls, and this long. */
const SKIPPED_CALLS_MAX = 10;
const SKIPPED_MS_MAX = 30_000;

/** Return whether an error means that the node is away or has failed, and not that the key or the request is wrong. */
export function isOutage(error: unknown): error is EngramError {
  if (error instanceof UnavailableError || error instanceof OutcomeUnknownError) return true;
  return error instanceof EngramError && error.status >= 500;
}

export class Outage {
  readonly unstored: UnstoredTurns<Session> = new UnstoredTurns();
  #error: EngramError | undefined;
  #waitedAtMs = 0;
  #skippedCalls = 0;
  #hasPassedProbe = false;
  #pauseEndMs = 0;

  /** Do some work with the node. While that is known to be away, throw at once, or after a `probe` with a short timeout. */
  async attempt<T>(work: () => Promise<T>, probe: (timeoutMs: number) => Promise<unknown>): Promise<T> {
    if (this.#error) await this.#checkReturn(probe);
    try {
      return await work();
    } catch (error) {
      // An internal error comes without a wait, and may concern only one session.
      if (isOutage(error) && (error.status !== 500 || error instanceof StrangerError)) this.#recordFailure(error);
      throw error;
    }
  }

  /** Record that a call has got its prompt. */
  end(): void {
    this.#error = undefined;
    this.#hasPassedProbe = false;
  }

  async #checkReturn(probe: (timeoutMs: number) => Promise<unknown>): Promise<void> {
    const nowMs = performance.now();
    if (nowMs < this.#pauseEndMs) throw this.#error;
    if (++this.#skippedCalls > SKIPPED_CALLS_MAX && nowMs - this.#waitedAtMs > SKIPPED_MS_MAX) {
      [this.#skippedCalls, this.#waitedAtMs] = [0, nowMs];
      return;
    }
    await probe(PROBE_WAIT_MS);
    this.#hasPassedProbe = true;
  }

  #recordFailure(error: EngramError): void {
    this.#error = error;
    this.#waitedAtMs = performance.now();
    this.#pauseEndMs = this.#hasPassedProbe ? this.#waitedAtMs + PAUSE_MS : 0;
    this.#skippedCalls = 0;
    this.#hasPassedProbe = false;
  }
}
