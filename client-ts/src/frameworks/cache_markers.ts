/** Reads the cache markers of a prompt, and moves them to where Claude wants them. Pure. */

import { type ChatMessage, isQuestion, listParts, type Part } from "./messages.ts";

/** A message of a prompt. */
export interface Turn extends ChatMessage {
  content: TurnPart[];
}

/** `isMarked`: the provider should cache the prompt up to here. */
export type TurnPart = Part & { isMarked?: boolean };

/** Return whether the names of a model and of its provider mean Claude, as `us.anthropic.claude-sonnet-5-5` does. */
export function isClaude(...names: unknown[]): boolean {
  return /claude|anthropic/i.test(names.join());
}

/** Return the turns of a prompt in the format of Chat Completions. */
export function readTurns(messages: readonly ChatMessage[], isForClaude: boolean): Turn[] {
  const turns = messages.map((message) => ({ ...message, content: listParts(message.content).map(readMarker) }));
  if (isForClaude) moveMarkersToAnswers(turns);
  return turns;
}

function readMarker(marked: Part & { prompt_cache_breakpoint?: object }): TurnPart {
  const { prompt_cache_breakpoint, ...part } = marked;
  return { ...part, isMarked: Boolean(prompt_cache_breakpoint) };
}

/** OpenAI takes no marker in a model's own message. Claude does, and so also caches the answer to an earlier question. */
function moveMarkersToAnswers(turns: readonly Turn[]): void {
  let marked: TurnPart | undefined;
  for (const [position, turn] of turns.entries()) {
    if (!isQuestion(turn)) continue;
    const answerEnd = turns[position - 1]?.content.at(-1);
    if (marked && answerEnd) {
      marked.isMarked = false;
      answerEnd.isMarked = true;
    }
    marked = turn.content.find((part) => part.isMarked);
  }
}
