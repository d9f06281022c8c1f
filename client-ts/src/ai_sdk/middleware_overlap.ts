/**
 * Compares a prompt with the end of the stored conversation. Pure.
 *
 * Programs send the whole conversation, its last messages, or the new message alone; they may add examples that were never said, and
 * send a prompt again after a failure or to get another answer. Prompts have no message ids, so messages are compared by content.
 */

import { buildMatchKey, type ChatMessage, fromStoredMessage } from "../frameworks/messages.ts";
import type { MessageView } from "../wire.ts";

export interface Overlap {
  /** Stored messages from before the prompt's first. */
  earlier: MessageView[];
  /** Messages of the prompt that are not stored yet. */
  unstored: ChatMessage[];
  /** The stored answer to an earlier call with the same prompt. */
  previousAnswer: MessageView[];
}

/** Return how a prompt, without its system messages, relates to the latest stored messages. */
export function findOverlap(prompt: readonly ChatMessage[], stored: readonly MessageView[]): Overlap {
  const keys = stored.map((message) => buildMatchKey(fromStoredMessage(message)));
  const split = prompt.map((message) => message.role).lastIndexOf("assistant") + 1;
  const matches: number[] = []; // positions in `stored` of the prompt's messages up to its last answer, descending
  const unmatched = new Set<string>();
  for (const key of prompt.slice(0, split).map(buildMatchKey).reverse()) {
    const end = matches.at(-1) ?? keys.length;
    const position = end ? keys.lastIndexOf(key, end - 1) : -1;
    if (position < 0) unmatched.add(key);
    else matches.push(position);
  }
  const latest = prompt.slice(split);
  const { start, count } = findStoredRange(latest.map(buildMatchKey), stored, keys, matches[0]);
  return {
    earlier: stored.slice(0, matches.at(-1) ?? start).filter((_, position) => !unmatched.has(keys[position]!)),
    unstored: latest.slice(count),
    previousAnswer: stored.slice(start + count),
  };
}

/** Return where the messages after the prompt's last answer are stored, and how many of them. */
function findStoredRange(
  latest: readonly string[],
  stored: readonly MessageView[],
  keys: readonly string[],
  lastMatch: number | undefined,
): { start: number; count: number } {
  const lastQuestion = stored.map((message) => message.role).lastIndexOf("user");
  for (let start = (lastMatch ?? -1) + 1; start < keys.length; start++) {
    let count = 0;
    while (count < latest.length && keys[start + count] === latest[count]) count++;
    if (!count) continue;
    if (start + count === keys.length) return { start, count }; // an earlier call stored them, and got no answer
    // Without any of the history before it, the same text is a new turn: a second "yes" is no request for another answer.
    const hasHistory = lastMatch !== undefined || start === 0;
    if (hasHistory && count === latest.length && lastQuestion < start + count) return { start, count };
  }
  return { start: keys.length, count: 0 };
}
