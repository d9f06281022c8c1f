/** Keeps what an app adds for one call apart from the user's words, and puts it into the prompt. Pure. */

import type { Turn } from "./cache_markers.ts";
import { type ChatMessage, extractText, hasWords, isAttachment, isQuestion, listParts, type Part } from "./messages.ts";

/** What the model gets beside a question, and the session does not. */
export interface Addition {
  /** The question that it stands beside; undefined if it ends the prompt. */
  question?: ChatMessage;
  before: Part[];
  after: Part[];
  /** It was within the question's own text, and so is left out if the prompt lacks that earlier question. */
  isInline?: boolean;
}

/**
 * Return a question with only the user's `words`, and what the app has put around them. A question that lacks them stays as it is:
 * the app has rewritten or redacted it, and the original must not be stored.
 */
export function splitQuestion(message: ChatMessage, words: string): { question: ChatMessage; addition?: Addition } {
  const parts = listParts(message.content);
  const text = extractText(parts.filter((part) => !isAttachment(part)));
  const start = text.lastIndexOf(words.trim());
  if (start < 0 || text.trim() === words.trim()) return { question: message };
  const files = parts.filter(isAttachment);
  const question = { ...message, content: files.length ? [...files, ...listParts(words.trim())] : words.trim() };
  if (!question.content.length) return { question: message };
  const [before, after] = [text.slice(0, start), text.slice(start + words.trim().length)].map(listParts);
  return { question, addition: { question, before: before!, after: after!, isInline: true } };
}

/** Put additions into a prompt's turns. They are in the order of their messages, and `lastQuestion` is the call's. */
export function insertAdditions(turns: Turn[], additions: readonly Addition[], lastQuestion: ChatMessage | undefined): void {
  const last = turns.findLastIndex(isQuestion);
  for (const { question, before, after, isInline } of additions) {
    if (!question) {
      turns.push({ role: "user", content: after });
      continue;
    }
    const isOwn = (turn: Turn, position: number) => position < last && isQuestion(turn) && hasWords(turn, question);
    const position = question === lastQuestion ? last : turns.findLastIndex(isOwn);
    const turn = turns[position < 0 && !isInline ? last : position];
    if (!turn || (isInline && wrapWords(turn, question, extractText(before), after))) continue;
    turn.content = [...before, ...turn.content, ...after];
  }
}

/** Put a text directly before a question's words, as a template that ends in "Question: " needs. Return whether they were found. */
function wrapWords(turn: Turn, question: ChatMessage, before: string, after: readonly Part[]): boolean {
  const words = extractText(listParts(question.content).filter((part) => !isAttachment(part)));
  const part = turn.content.findLast((each) => each.type === "text" && each.text.endsWith(words));
  if (!words || part?.type !== "text") return false;
  part.text = part.text.slice(0, -words.length) + before + words + extractText(after);
  return true;
}
