/** Reads the body of a request from `useChat`, and finds the user's words among the messages that the route has made of it. Pure. */

import { InvalidError } from "../errors.ts";
import { type Addition, splitQuestion } from "../frameworks/additions.ts";
import { type ChatMessage, extractText, extractWords, isAnswer, isQuestion, listParts } from "../frameworks/messages.ts";
import type { MessageHints } from "../frameworks/session_writer.ts";

/** What is needed of a `UIMessage`. */
interface PageMessage {
  id: string;
  role: string;
  parts?: readonly ({ type: string; text?: string; state?: string } & Partial<PageMessage>)[];
}

/** The body that `useChat` sends: with the whole chat, or with only the last `message` if the route loads the rest. */
export interface ChatRequest {
  messages?: readonly PageMessage[];
  message?: PageMessage;
  trigger?: string;
  messageId?: string;
}

/** What a request tells of the user's page. */
export interface Page {
  /** The user's messages; `words` is undefined if the route has passed only their ids. */
  questions: { id: string; words?: string }[];
  intent: MessageHints["intent"];
  /** Return whether the user has stopped this answer before its end. */
  isStopped(answer: ChatMessage): boolean;
}

export function readChatRequest(request: ChatRequest): Page {
  const messages = request?.messages ?? (request?.message && [request.message]);
  if (!Array.isArray(messages) || !messages.every((message) => typeof message?.role === "string")) {
    throw new InvalidError("chatRequest has no messages; it takes the body that useChat sends: await request.json()");
  }
  const { trigger, messageId } = request;
  const isReplacing = trigger === "regenerate-message" || (messageId !== undefined && messageId === messages.at(-1)?.id);
  const parts = (messages as PageMessage[]).flatMap((message) => message.parts ?? []);
  const stoppedTexts = parts.filter((part) => part.state === "streaming").flatMap((part) => part.text?.trim() || []);
  return {
    questions: (messages as PageMessage[]).flatMap(listUserMessages).map(({ id, parts }) => ({
      id: id!,
      words: parts && extractText(parts),
    })),
    intent: isReplacing ? "replace" : trigger ? "new" : undefined,
    isStopped: (answer) => stoppedTexts.some((text) => extractWords(answer).endsWith(text)),
  };
}

/** What the user has added to a running loop is a part of the assistant's message. */
function listUserMessages(message: PageMessage): Partial<PageMessage>[] {
  return message.role === "user" ? [message] : message.parts?.filter((part) => part.type === "steering-message") ?? [];
}

/** Return the messages with only the user's words, under their ids, and apart from them what the app has added. */
export function findUserWords(page: Page, sent: readonly ChatMessage[]): { messages: ChatMessage[]; additions: Addition[] } {
  const found = locateQuestions(page, sent);
  const messages = [...sent];
  const additions: Addition[] = [];
  for (const [position, { id, words }] of found) {
    const message = { ...sent[position]!, data: { source_id: id } };
    const { question, addition } = words === undefined
      ? { question: message, addition: undefined }
      : splitQuestion(message, words);
    messages[position] = question;
    if (addition) additions.push(addition);
  }
  // Earlier turns may be a history that the route has loaded.
  const first = Math.min(...found.keys());
  const start = sent.findLastIndex((message, position) => position < first && ["assistant", "tool"].includes(message.role));
  const added = [...sent.keys()].filter((position) => position > start && isQuestion(sent[position]!) && !found.has(position));
  const placed = added.map((position) => placeAddition(messages, position, [...found.keys()]));
  additions.push(...placed.filter((each) => each.before.length).reverse(), ...placed.filter((each) => each.after.length));
  return { messages: messages.filter((_, position) => !added.includes(position)), additions };
}

/** An added message stays beside the nearest question, or at the end if it follows the steps of the turn. `questions` are descending. */
function placeAddition(messages: readonly ChatMessage[], position: number, questions: readonly number[]): Addition {
  const parts = listParts(messages[position]!.content);
  const previous = questions.find((each) => each < position);
  const next = questions.findLast((each) => each > position);
  if (previous !== undefined && messages.slice(previous, position).every((each) => ["user", "system"].includes(each.role))) {
    return { question: messages[previous], before: [], after: parts };
  }
  return next === undefined ? { before: [], after: parts } : { question: messages[next], before: parts, after: [] };
}

/** Return the page's questions by their positions in the route's messages, from the last one back as far as they can be told. */
function locateQuestions({ questions }: Page, sent: readonly ChatMessage[]): Map<number, Page["questions"][number]> {
  const found = new Map<number, Page["questions"][number]>();
  const lastQuestion = sent.findLastIndex(isQuestion);
  const hasOnlyThose = sent.filter(isQuestion).length === questions.length;
  let end = lastQuestion + 1;
  for (const question of questions.toReversed()) {
    const sameTurn = listQuestionsBefore(sent, end);
    const turnStart = sent.findLastIndex((message, position) => position < end && isAnswer(message));
    const previousTurn = found.size ? listQuestionsBefore(sent, turnStart) : [];
    const candidates = [...sameTurn, ...previousTurn];
    const expected = found.size ? previousTurn : sameTurn;
    // If the app has rewritten or redacted it, only its place tells.
    const byPlace = hasOnlyThose ? candidates[0] : expected.length === 1 ? expected[0] : undefined;
    const position = findWords(sent, candidates, question.words) ?? byPlace;
    if (position === undefined) break;
    found.set(end = position, question);
  }
  if (found.size || !questions.length || lastQuestion < 0) return found;
  throw new InvalidError(
    "none of the last turn's messages has the user's words of chatRequest, so withMemory cannot tell them from the app's: " +
      "pass context as a system message, or redact chatRequest, too",
  );
}

/** Return the positions of the user's messages between the last answer and `end`, the last one first. */
function listQuestionsBefore(sent: readonly ChatMessage[], end: number): number[] {
  const positions = [];
  for (let position = end - 1; position >= 0 && !isAnswer(sent[position]!); position--) {
    if (isQuestion(sent[position]!)) positions.push(position);
  }
  return positions;
}

function findWords(sent: readonly ChatMessage[], positions: readonly number[], words: string | undefined): number | undefined {
  if (words === undefined) return undefined;
  const wanted = words.trim();
  const hasFiles = (position: number) => Array.isArray(sent[position]!.content);
  return positions.find((position) => extractWords(sent[position]!) === wanted) ??
    positions.find((position) => wanted ? extractWords(sent[position]!).includes(wanted) : hasFiles(position));
}
