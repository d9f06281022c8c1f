/** Messages in the format of Chat Completions, in which the adapters store a chat and read its prompt. Pure. */

import type { MessageView } from "../wire.ts";

const STOPPED_MARK = "[… stopped]";

/** The words of the frameworks, and of the providers whose own words they pass on. */
const STOPPED_REASON =
  /^(length|max_tokens|model_context_window_exceeded|interrupted|incomplete|in_progress|failed|error|content.filter.*|refusal|safety|recitation|prohibited_content|spii|blocklist)$/i;

export type Part =
  | { type: "text"; text: string }
  | { type: "image_url"; image_url: { url: string } }
  | { type: "file"; file: { filename?: string; file_data?: string } };

export interface ToolCall {
  id: string;
  type: "function";
  function: { name: string; arguments: string };
}

export interface ChatMessage {
  id?: string;
  role: string;
  content: string | Part[] | null;
  tool_calls?: ToolCall[];
  tool_call_id?: string;
  /** What else a reply of Claude has. A node leaves it out of a prompt that Claude would refuse it in. */
  thinking_blocks?: object[];
  /** What else another model's reply has. */
  reasoning_items?: object[];
  data?: MessageData;
}

/** What the adapters keep in a message's `data`. */
export interface MessageData {
  /** Its id in the framework or the browser. */
  source_id?: string;
  /** Of a tool's result in the AI SDK, unless that is a text. */
  output_type?: string;
}

/** Return the text of a message's content. The AI SDK and LangChain have the same parts for texts. */
export function extractText(content: string | readonly { type: string; text?: string }[] | null = []): string {
  if (typeof content === "string") return content;
  return (content ?? []).filter((part) => part.type === "text" && part.text?.trim()).map((part) => part.text).join("\n");
}

/** Return a message's content as parts; none if it is empty. */
export function listParts(content: ChatMessage["content"]): Part[] {
  if (!content) return [];
  return typeof content === "string" ? [{ type: "text", text: content }] : content;
}

export function isFilePart(part: { type: string }): boolean {
  return part.type === "image_url" || part.type === "file";
}

/** Return whether a part is a file, or the text that stands for one that is not stored. */
export function isAttachment(part: Part): boolean {
  return isFilePart(part) ||
    (part.type === "text" && part.text.startsWith("[file not stored") && !removePlaceholders(part.text));
}

/** Return what an attachment shares with its later copies: a link's query may be a signature, which expires. */
export function describeAttachment(part: Part): string {
  const text = part.type === "text" ? part.text : getFileUrl(part) ?? "";
  return text.startsWith("data:") ? text : text.split("?")[0]!;
}

/** Return a message's text without what stands for its files. */
export function extractWords({ content }: ChatMessage): string {
  return removePlaceholders(extractText(content)).trim();
}

function removePlaceholders(text: string): string {
  return text.replace(/^\[file not stored.*\]$/gm, "");
}

/** Return whether a turn of a prompt shows a question that has words. The node sets its own text apart by empty lines. */
export function hasWords(turn: ChatMessage, question: ChatMessage): boolean {
  const listTexts = ({ content }: ChatMessage) =>
    listParts(content).flatMap((part) => part.type === "text" && !isAttachment(part) ? part.text.trim() || [] : []);
  const shown = `\n\n${listTexts(turn).join("\n\n")}\n\n`;
  const texts = listTexts(question);
  return texts.length > 0 && texts.every((text) => shown.includes(`\n\n${text}\n\n`));
}

/** Return an answer that was cut off. Half an answer must not pass for the whole: "Take 50" may have been about to become "Take 500 mg". */
export function markStopped(answer: ChatMessage): ChatMessage {
  if (!isAnswer(answer)) return answer;
  return { ...answer, content: `${extractText(answer.content).replace(STOPPED_MARK, "").trimEnd()} ${STOPPED_MARK}` };
}

/** Return whether a provider's reason for the end of a reply means that it was cut off. */
export function isStoppedReason(reason: unknown): boolean {
  return typeof reason === "string" && STOPPED_REASON.test(reason);
}

export function isQuestion(message: ChatMessage): boolean {
  return message.role === "user";
}

export function isAnswer(message: ChatMessage): boolean {
  return message.role === "assistant" && !message.tool_calls?.length;
}

/** A message as it was sent: one of Chat Completions, or an item of the Responses API. */
interface Original extends Partial<ChatMessage> {
  type?: string;
  call_id?: string;
  name?: string;
  arguments?: string;
}

/** Return a stored message as it was sent. A call or a result of the Responses API gets the fields of Chat Completions. */
export function fromStoredMessage({ role, content, original, data }: MessageView): ChatMessage {
  const sent = (original ?? {}) as Original;
  const tool_calls = sent.type === "function_call"
    ? [buildToolCall(sent.call_id!, sent.name!, sent.arguments)]
    : sent.tool_calls;
  const tool_call_id = sent.type === "function_call_output" ? sent.call_id : sent.tool_call_id;
  const parts = sent.content;
  const files = Array.isArray(parts) ? parts.filter(isFilePart) : [];
  return { role, content: [{ type: "text", text: content }, ...files], tool_calls, tool_call_id, data: data ?? undefined };
}

/** Return a key that a framework's message shares with the one that stores it. A framework may join or split parts of text. */
export function buildMatchKey(message: ChatMessage): string {
  const { role, content, tool_calls = [], tool_call_id } = message;
  const sizes = listParts(content).flatMap((part) => part.type === "text" ? [] : [describeAttachment(part).length]);
  const callIds = tool_calls.map((call) => call.id);
  return JSON.stringify([role, extractWords(message).replace(/\s/g, ""), sizes, tool_call_id, callIds]);
}

/** Return the link to a part's file, or the data URL that has it. Another program may have stored a part with neither. */
export function getFileUrl(part: Part): string | undefined {
  if (part.type === "image_url") return part.image_url?.url;
  return part.type === "file" ? part.file?.file_data : undefined;
}

export function buildToolCall(id: string, name: string, input: unknown): ToolCall {
  return {
    id,
    type: "function",
    function: { name, arguments: typeof input === "string" ? input : JSON.stringify(input ?? {}) },
  };
}

/** Parse the arguments of a tool call. A model wrote them, so they may be malformed, and APIs accept only an object. */
export function parseToolArguments(text: string): object {
  try {
    const value = JSON.parse(text || "{}");
    return value?.constructor === Object ? value : { input: value };
  } catch {
    return { input: text };
  }
}
