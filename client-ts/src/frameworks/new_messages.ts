/**
 * Finds what a session lacks of the messages that a framework has for a model. Pure.
 *
 * An app sends the whole chat, its last messages, or the new one alone. Only what follows the session's last turn is new, so a
 * message that was forgotten earlier in the chat is not stored again.
 */

import { sha256 } from "../sha256.ts";
import { buildMatchKey, type ChatMessage, extractText, extractWords, isAnswer, isQuestion } from "./messages.ts";

/** A question and its answer, for the question before, and the one before that. */
const DIGESTED_MESSAGES = 5;

/** Ends an answer that its user has stopped. */
export const STOPPED_MARK = "[… stopped]";

interface ChatTurn {
  position: number;
  question: ChatMessage;
  answer?: ChatMessage;
}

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
    const positions = listCopies(stored, later.some(isAnswer), messages);
    const id = stored.data?.source_id;
    return positions.find((position) => id && messages[position]!.data?.source_id === id) ?? positions.at(-1) ?? -1;
  }
  if (stored.role !== "assistant") return -1;
  const id = stored.data?.source_id;
  const position = id ? messages.findLastIndex((each) => each.data?.source_id === id) : -1;
  const callIds = stored.tool_calls?.map((call) => call.id);
  if (position >= 0 || !callIds) return position;
  return messages.findLastIndex((each) => each.tool_calls?.some((call) => callIds.includes(call.id)));
}

/** Return the positions of a stored question's words. A new question must have its files, too; an earlier one may have others by now. */
function listCopies(stored: ChatMessage, isAnswered: boolean, messages: readonly ChatMessage[]): number[] {
  return [...messages.keys()].filter((position) => {
    const message = messages[position]!;
    if (!isQuestion(message) || !hasSameWords(message, stored)) return false;
    if (position < messages.length - 1) return true;
    return !isAnswered && buildMatchKey(message) === buildMatchKey(stored); // a second "yes" is not the first
  });
}

/**
 * Return the position of the session's last question in `messages`, by the turns before it; -1 if none fits. Of equal fits the last
 * counts, unless `stored` is the whole chat, and one makes both begin together.
 */
export function alignLastTurn(stored: readonly ChatMessage[], messages: readonly ChatMessage[], isWhole: boolean): number {
  const [storedTurns, turns] = [listTurns(stored), listTurns(messages)];
  const last = storedTurns.at(-1);
  const copies = last ? listCopies(last.question, last.answer !== undefined, messages) : [];
  let best = { position: -1, score: 0 };
  for (const [end, { position }] of turns.entries()) {
    if (!copies.includes(position)) continue;
    let score = isWhole && end === storedTurns.length - 1 ? 0.5 : 0;
    for (let back = 0; back <= end && back < storedTurns.length; back++) {
      const [own, other] = [storedTurns.at(-1 - back)!, turns[end - back]!];
      if (!hasSameWords(own.question, other.question)) break;
      score += own.answer && other.answer && !isSameAnswer(own.answer, other.answer) ? 0.75 : 2;
    }
    // One question with another answer may well be a "yes" in another thread.
    if (score >= Math.max(2, best.score)) best = { position, score };
  }
  return best.position;
}

/** Return whether the framework and the session have different answers to the turn in which they overlap. */
export function hasOtherAnswer(messages: readonly ChatMessage[], { position, later }: Overlap): boolean {
  const [own, other] = [later.find(isAnswer), findAnswer(messages, position)];
  return own !== undefined && other !== undefined && !isSameAnswer(own, other);
}

/** A browser's copy may have the words before a look-up, or lack the thinking in a text, or a stopped answer's end. */
export function isSameAnswer(one: ChatMessage, other: ChatMessage): boolean {
  const [first, second] = [one, other].map((each) => extractWords(each).replace(STOPPED_MARK, "").replace(/\s/g, ""));
  return first!.includes(second!) || second!.includes(first!);
}

/** Return whether the chats go on differently after their last common turn, and the session's came with that history. */
export function isFork(stored: readonly ChatMessage[], messages: readonly ChatMessage[]): boolean {
  const [storedTurns, turns] = [listTurns(stored), listTurns(messages)];
  const locate = (own: ChatTurn) =>
    turns.slice(0, -1).findLastIndex((other) => hasSameWords(own.question, other.question) && hasSameAnswer(own, other));
  const common = storedTurns.findLastIndex((turn) => locate(turn) >= 0);
  const own = common < 0 ? undefined : storedTurns[common + 1];
  if (!own?.answer || !own.question.data?.continues_chat) return false;
  const other = turns[locate(storedTurns[common]!) + 1]!;
  // If the answer is the same, the app has only rewritten its copy of the question.
  return !hasSameWords(own.question, other.question) && !hasSameAnswer(own, other);
}

function hasSameAnswer(one: ChatTurn, other: ChatTurn): boolean {
  return one.answer !== undefined && other.answer !== undefined && isSameAnswer(one.answer, other.answer);
}

/**
 * Return the framework's question that replaces a stored one, and that one's position. It is the last whose id both have. If the
 * framework has kept the stored reply, the app has only rewritten its copy, as to redact it.
 */
export function findEdit(
  stored: readonly ChatMessage[],
  messages: readonly ChatMessage[],
  intent: string | undefined,
): { question: ChatMessage; position: number } | undefined {
  const candidates = intent === "new" ? messages.slice(0, -1) : messages;
  const byId = new Map(candidates.filter(isQuestion).map((message) => [message.data?.source_id, message]));
  const position = stored.findLastIndex((message) => isQuestion(message) && byId.has(message.data?.source_id));
  const question = byId.get(stored[position]?.data?.source_id);
  if (position < 0 || !question) return undefined;
  const isLast = question === messages.at(-1);
  // A request that names no trigger regenerates an answer by the same words.
  if (hasSameWords(stored[position]!, question)) return isLast && intent === "unknown" ? { question, position } : undefined;
  const [own, other] = [findAnswer(stored, position), findAnswer(messages, messages.indexOf(question))];
  return own && other && isSameAnswer(own, other) ? undefined : { question, position };
}

function listTurns(messages: readonly ChatMessage[]): ChatTurn[] {
  return messages.flatMap((question, position) =>
    isQuestion(question) ? [{ position, question, answer: findAnswer(messages, position) }] : []
  );
}

/** Return the first answer after a position, unless another question comes before it. */
function findAnswer(messages: readonly ChatMessage[], position: number): ChatMessage | undefined {
  while (++position < messages.length && !isQuestion(messages[position]!)) {
    if (isAnswer(messages[position]!)) return messages[position];
  }
}

function hasSameWords(one: ChatMessage, other: ChatMessage): boolean {
  return extractWords(one).replace(/\s/g, "") === extractWords(other).replace(/\s/g, "");
}

/** Return where the last turn begins: at the user's last messages that no reply separates. */
export function findTurnStart(messages: readonly ChatMessage[]): number {
  const end = messages.findLastIndex(isQuestion);
  return messages.findLastIndex((message, position) => position < end && !isQuestion(message)) + 1;
}

/** Return what the session lacks of the last turn, and of the earlier ones since its end. An empty session lacks all. */
export function findNewMessages(
  messages: readonly ChatMessage[],
  overlap: Overlap | undefined,
): { earlier: ChatMessage[]; current: ChatMessage[] } {
  const start = findTurnStart(messages);
  if (!overlap) return { earlier: messages.slice(0, start), current: messages.slice(start) };
  const { position, later } = overlap;
  if (position >= start) return { earlier: [], current: dropStored(messages.slice(position + 1), later) };
  if (position < 0) return { earlier: [], current: messages.slice(start) };
  const turnEnd = messages.findIndex((message, at) => at > position && isQuestion(message));
  const earlier = [...dropStored(messages.slice(position + 1, turnEnd), later), ...messages.slice(turnEnd, start)];
  return { earlier, current: messages.slice(start) };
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
