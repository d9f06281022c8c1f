/** Knows how far the runs of an agent have come, and keeps out what a guardrail has stopped. */

// deno-lint-ignore-file no-explicit-any -- LangChain's types, without a dependency on it

import type { ChatMessage } from "../frameworks/messages.ts";
import type { MessageClasses } from "./converter.ts";

/** A run that fails never says that it has ended. */
const OPEN_RUNS_MAX = 1_000;

/** In a question's `response_metadata`, which no provider gets. Without it, the turn would pass for one that the node has missed. */
const REJECTED_FIELD = "engram_rejected";

interface Run {
  /** Its chat up to the question, from a request: the state lacks what other middleware has redacted there. */
  input: readonly ChatMessage[];
  /** A run that has lost its memory stays without: Claude's thinking from those steps would not fit a prompt. */
  isWithoutMemory?: boolean;
}

/** The runs that have reached the model, by the id of their question. */
export class OpenRuns {
  #runs = new Map<string | undefined, Run>();

  begin(questionId: string | undefined, input: readonly ChatMessage[]): Run {
    const run = Object.assign(this.#runs.get(questionId) ?? {}, { input });
    this.#runs.set(questionId, run);
    if (this.#runs.size > OPEN_RUNS_MAX) this.#runs.delete(this.#runs.keys().next().value);
    return run;
  }

  /** Return how the run went; undefined if it never reached the model in this process. */
  end(questionId: string | undefined): Run | undefined {
    const run = this.#runs.get(questionId);
    this.#runs.delete(questionId);
    return run;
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
