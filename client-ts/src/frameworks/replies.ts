/**
 * Stores a model's reply so that its provider can get it back as it was made. Pure.
 *
 * A node reads the text and the calls. All else, such as thinking, ids and the order of the parts, is the reply's *layout*. That is
 * stored in a field for reasoning, so the node counts it, and drops it where reasoning must go.
 */

import { type ChatMessage, extractText, type ToolCall } from "./messages.ts";

/** Where the AI SDK and LangChain's client of Bedrock have the signature of thinking. */
const SIGNATURE_HOLDERS = ["anthropic", "bedrock", "amazonBedrock", "reasoningText"];
const SIGNATURE_FIELDS = ["signature", "redactedData"];

/** A text, a call of one of the app's tools, or neither. `fields` has whatever else the framework's part has. */
export interface ReplyPart {
  text?: string;
  call?: ToolCall;
  fields?: object;
}

/** A part in a layout: a text by its length, and a call by its id. A node knows Claude's thinking by the `type`. */
interface LayoutEntry {
  type: "thinking";
  length?: number;
  call_id?: string;
  fields?: object;
}

/** Return the message for a reply; undefined if it has neither words nor calls. Only a reply with calls needs its layout. */
export function encodeReply(parts: readonly ReplyPart[], isClaude: boolean): ChatMessage | undefined {
  const text = parts.map((part) => part.text ?? "").join("");
  const tool_calls = parts.flatMap((part) => part.call ?? []);
  if (!tool_calls.length) return text.trim() ? { role: "assistant", content: text } : undefined;
  const reply = { role: "assistant", content: text.trim() ? text : null, tool_calls };
  if (!parts.some((part) => part.fields)) return reply;
  const layout = parts.map(({ text, call, fields }): LayoutEntry => ({
    type: "thinking",
    length: reply.content || text === undefined ? text?.length : 0,
    call_id: call?.id,
    fields,
  }));
  return { ...reply, ...buildThinkingField(layout, isClaude) };
}

/** Return the field that stores a reply's thinking. By it the node knows Claude's, which needs an unchanged prompt. */
export function buildThinkingField(blocks: object[], isClaude: boolean): Partial<ChatMessage> {
  if (!blocks.length) return {};
  return isClaude || isSignedByClaude(blocks) ? { thinking_blocks: blocks } : { reasoning_items: blocks };
}

/** Return whether a value has Claude's thinking, as a framework keeps it. The name of a Bedrock profile tells of no model. */
export function isSignedByClaude(value: unknown, field = ""): boolean {
  if (typeof value !== "object" || value === null || ArrayBuffer.isView(value)) return false;
  const isSigned = SIGNATURE_HOLDERS.includes(field) &&
    SIGNATURE_FIELDS.some((name) => (value as Record<string, unknown>)[name]);
  return isSigned || Object.entries(value).some(([name, each]) => isSignedByClaude(each, name));
}

/** Return a reply that a model has given to other messages than a prompt's. Claude would refuse its thinking there. */
export function dropClaudeThinking({ thinking_blocks: _signed, ...reply }: ChatMessage): ChatMessage {
  return reply;
}

/**
 * Return the parts of a reply in a prompt. It has its layout only in the turn under way: a layout may name items that the provider
 * keeps for a month.
 */
export function decodeReply(reply: ChatMessage, isInOpenTurn: boolean): ReplyPart[] {
  const text = extractText(reply.content);
  const calls = reply.tool_calls ?? [];
  const layout = (reply.thinking_blocks ?? reply.reasoning_items ?? []) as LayoutEntry[];
  if (!isInOpenTurn || !isLayoutOf(layout, text, calls)) {
    return [...(text ? [{ text }] : []), ...calls.map((call) => ({ call }))];
  }
  let end = 0;
  return layout.map(({ length, call_id, fields }) => {
    const start = end;
    end += length ?? 0;
    return {
      text: length === undefined ? undefined : text.slice(start, end),
      call: calls.find((call) => call.id === call_id),
      fields,
    };
  });
}

/** A prompt may have shortened the reply, and another program's reasoning is no layout. */
function isLayoutOf(layout: readonly LayoutEntry[], text: string, calls: readonly ToolCall[]): boolean {
  const length = layout.reduce((sum, entry) => sum + (entry.length ?? 0), 0);
  const callIds = layout.flatMap((entry) => entry.call_id ?? []);
  return calls.length > 0 && length === text.length && callIds.join() === calls.map((call) => call.id).join();
}
