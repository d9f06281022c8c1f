/**
 * Finds what a session lacks of the messages that a framework has for a model. Pure.
 *
 * An app sends the whole chat, its last messages, or the new one alone. Only the end is compared, so a message that was forgotten
 * earlier in the chat is not stored again.
 */

import { sha256 } from "../sha256.ts";
import { buildMatchKey, type ChatMessage, extractText, findLastIndex, isAnswer, isQuestion } from "./messages.ts";

/** A question and its answer, for the question before, and the one before that. */
const DIGESTED_MESSAGES = 5;

/** The newest stored message that the framework has, too. */
export interface Overlap {
  /** Its position in the framework's messages; -1 if they lack the session's last turn. */
  position: number;
  /** The stored messages after it. */
  later: readonly ChatMessage[];
}

/** Return the position of a stored message in `messages`, or -1. `later` are the stored ones after it. */
export function locateMessage(stored: ChatMessage, later: readonly ChatMessage[], messages: readonly ChatMessage[]): number {
  if (isQuestion(stored)) {
    const key = buildMatchKey(stored);
    const newQuestion = later.some(isAnswer) ? messages.length - 1 : -1; // a second "yes" is not the first
    return findLastIndex(messages, (each, at) => at !== newQuestion && isQuestion(each) && buildMatchKey(each) === key);
  }
  if (stored.role !== "assistant") return -1;
  const id = stored.data?.source_id;
  const position = id ? findLastIndex(messages, (each) => each.data?.source_id === id) : -1;
  const callIds = stored.tool_calls?.map((call) => call.id);
  if (position >= 0 || !callIds) return position;
  return findLastIndex(messages, (each) => each.tool_calls?.some((call) => callIds.includes(call.id)));
}

/** Return where the last turn begins: at the user's last messages that no reply separates. */
export function findTurnStart(messages: readonly ChatMessage[]): number {
  const end = findLastIndex(messages, isQuestion);
  return findLastIndex(messages, (message, position) => position < end && !isQuestion(message)) + 1;
}

/** Return what the session lacks of the last turn, and of the earlier one in which it ends. An empty session lacks all. */
export function findNewMessages(
  messages: readonly ChatMessage[],
  overlap: Overlap | undefined,
): { earlier: ChatMessage[]; current: ChatMessage[] } {
  const start = findTurnStart(messages);
  if (!overlap) return { earlier: messages.slice(0, start), current: messages.slice(start) };
  const { position, later } = overlap;
  if (position >= start) return { earlier: [], current: dropStored(messages.slice(position + 1), later) };
  const following = position < 0 ? [] : messages.slice(position + 1);
  return { earlier: dropStored(following.slice(0, following.findIndex(isQuestion)), later), current: messages.slice(start) };
}

/** Return the messages that are not among `stored`. Texts do not tell: a browser's copy of a result or an answer may differ. */
function dropStored(messages: readonly ChatMessage[], stored: readonly ChatMessage[]): ChatMessage[] {
  const resultIds = stored.flatMap((message) => message.tool_call_id ?? []);
  return messages.flatMap((message) => {
    if (isAnswer(message)) return stored.some(isAnswer) ? [] : dropWordsBeforeLookUps(message, stored);
    const position = resultIds.indexOf(message.tool_call_id!);
    if (position < 0) return [message];
    resultIds.splice(position, 1); // a tool may have several results
    return [];
  });
}

/** A framework that sees no look-ups takes "Let me check" for the beginning of the answer. */
function dropWordsBeforeLookUps(answer: ChatMessage, stored: readonly ChatMessage[]): ChatMessage[] {
  let text = extractText(answer.content);
  for (const reply of stored.filter((message) => message.tool_calls)) {
    const words = extractText(reply.content).trim();
    if (text.trimStart().startsWith(words)) text = text.trimStart().slice(words.length).trimStart();
  }
  return text ? [{ ...answer, content: text }] : [];
}

/**
 * Return what two calls have in common if the second asks for another answer to the first. Undefined if it cannot be known: without
 * an id or a history, the same words may be a new turn.
 */
export function digestRequest(messages: readonly ChatMessage[], system: string): string | undefined {
  const question = messages.at(-1);
  if (!question || !isQuestion(question) || !(question.data?.source_id || findTurnStart(messages) > 0)) return undefined;
  const keys = messages.slice(-DIGESTED_MESSAGES).map(buildMatchKey);
  return sha256(JSON.stringify([system, messages.length, question.data?.source_id, keys])).slice(0, 16);
}
