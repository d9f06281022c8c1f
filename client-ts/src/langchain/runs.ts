/** Knows how far the runs of an agent have come, and keeps out what a guardrail has stopped. */

// deno-lint-ignore-file no-explicit-any -- LangChain's types, without a dependency on it

import type { MessageClasses } from "./converter.ts";

/** A run that fails never says that it has ended. */
const OPEN_RUNS_MAX = 10_000;

/** In a question's `response_metadata`, which no provider gets. Without it, the turn would pass for one that the node has missed. */
const REJECTED_FIELD = "engram_rejected";

/** A run that has lost its memory stays without: Claude's thinking from those steps would not fit a prompt. */
type RunState = "with memory" | "without memory";

/** The runs that have reached the model, by the id of their question. */
export class OpenRuns {
  #states = new Map<string | undefined, RunState>();

  begin(questionId: string | undefined): RunState {
    if (!this.#states.has(questionId)) this.#states.set(questionId, "with memory");
    if (this.#states.size > OPEN_RUNS_MAX) this.#states.delete(this.#states.keys().next().value);
    return this.#states.get(questionId)!;
  }

  goOnWithoutMemory(questionId: string | undefined): void {
    this.#states.set(questionId, "without memory");
  }

  /** Return how the run went; undefined if it never reached the model in this process. */
  end(questionId: string | undefined): RunState | undefined {
    const state = this.#states.get(questionId);
    this.#states.delete(questionId);
    return state;
  }
}

/** Return the user's last message. */
export function findQuestion(messages: readonly any[]): any {
  return messages.findLast((message) => message.type === "human");
}

/** Return a copy of a question that never reached the model. It takes that one's place in the agent's state. */
export function markRejected({ HumanMessage }: MessageClasses, question: any): any {
  const { id, name, content, additional_kwargs, response_metadata } = question;
  return new HumanMessage({
    id,
    name,
    content,
    additional_kwargs,
    response_metadata: { ...response_metadata, [REJECTED_FIELD]: true },
  });
}

/** Return the messages without the earlier turns whose question was rejected. */
export function dropRejected(messages: readonly any[]): any[] {
  const current = findQuestion(messages);
  let isRejected = false;
  return messages.filter((message) => {
    if (message.type === "human") isRejected = message !== current && Boolean(message.response_metadata?.[REJECTED_FIELD]);
    return !isRejected || message.type === "system";
  });
}
