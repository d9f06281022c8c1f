/** Gives a prompt the files that the app's messages have now: a link may have been signed anew, or a picture removed. Pure. */

import type { Turn, TurnPart } from "./cache_markers.ts";
import {
  type ChatMessage,
  describeAttachment,
  getFileUrl,
  hasWords,
  isAttachment,
  isFilePart,
  isQuestion,
  listParts,
  type Part,
} from "./messages.ts";

/** Replace or remove the files in a prompt's turns. None is added: its message may have been erased. */
export function renewFiles(turns: Turn[], messages: readonly ChatMessage[]): void {
  const sent = listFiles(messages);
  const lastQuestion = turns.findLastIndex(isQuestion);
  for (const [position, turn] of turns.entries()) {
    if (!turn.content.some(isAttachment)) continue;
    const own = findOwnMessages(turn, turns, messages);
    const spare = listFiles(own).filter((file) => !turn.content.some((part) => isAttachment(part) && isSamePath(part, file)));
    // The last turn may also have an earlier question without an answer, which the app does not send again.
    const isKnown = own.length > 0 && position !== lastQuestion;
    turn.content = turn.content.flatMap((part): TurnPart[] => {
      if (!isAttachment(part)) return [part];
      const current = findRenewed(part, listFiles(own)) ?? (isKnown ? spare.shift() : findRenewed(part, sent));
      if (current) return [{ ...current, isMarked: part.isMarked }];
      return isKnown && isFilePart(part) ? [{ type: "text", text: "[file removed]", isMarked: part.isMarked }] : [part];
    });
  }
}

/** Return the app's messages that a turn shows; none if another turn or message has the same words. */
function findOwnMessages(turn: Turn, turns: readonly Turn[], messages: readonly ChatMessage[]): ChatMessage[] {
  if (!isQuestion(turn)) {
    const results = messages.filter((message) => turn.tool_call_id && message.tool_call_id === turn.tool_call_id);
    return results.length === 1 ? results : [];
  }
  const own = messages.filter((message) => isQuestion(message) && hasWords(turn, message));
  const isRepeated = (message: ChatMessage) =>
    [turns, own].some((list) => list.filter((each) => isQuestion(each) && hasWords(each, message)).length > 1);
  return own.some(isRepeated) ? [] : own;
}

/** Return the same file, or else the only one whose link differs just in its query. */
function findRenewed(part: Part, files: readonly Part[]): Part | undefined {
  const similar = files.filter((file) => isSamePath(part, file));
  const same = similar.find((file) => identify(file) === identify(part));
  return same ?? (new Set(similar.map(identify)).size === 1 ? similar[0] : undefined);
}

function listFiles(messages: readonly ChatMessage[]): Part[] {
  return messages.flatMap((message) => listParts(message.content).filter(isAttachment));
}

function isSamePath(one: Part, other: Part): boolean {
  return describeAttachment(one) === describeAttachment(other);
}

function identify(part: Part): string | undefined {
  return part.type === "text" ? part.text : getFileUrl(part);
}
