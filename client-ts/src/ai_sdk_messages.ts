/** Converts between the messages of the Vercel AI SDK's providers and engram's, which are in the format of Chat Completions. Pure. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import type { MessageView } from "./wire.ts";

/** A message in the format of Chat Completions. */
export type ChatMessage = { role: string; content: string | any[] | null; tool_calls?: any[]; tool_call_id?: string };

/** Maximum Base64 length of the files in one message: a node stores up to 2 MiB per message. */
const FILES_LENGTH_MAX = 1_500_000;

/** Convert a prompt message or a model's answer to engram messages; none if it is empty. */
export function toChatMessages({ role, content }: { role: string; content: any }): ChatMessage[] {
  if (role === "tool") {
    const results = content.filter((part: any) => part.type === "tool-result");
    return results.map(({ toolCallId, output }: any) => ({
      role,
      tool_call_id: toolCallId,
      content: convertToolOutput(output),
    }));
  }
  if (role === "user") {
    const converted = toChatContent(content);
    return converted ? [{ role, content: converted }] : [];
  }
  if (role !== "assistant") return [];
  const text = extractText(content);
  const tool_calls = content.filter((part: any) => part.type === "tool-call" && !part.providerExecuted).map((part: any) => ({
    id: part.toolCallId,
    type: "function",
    function: { name: part.toolName, arguments: typeof part.input === "string" ? part.input : JSON.stringify(part.input) },
  }));
  if (!text && !tool_calls.length) return [];
  return [{ role, content: text || null, ...(tool_calls.length ? { tool_calls } : {}) }];
}

/** Return the text of a message's content, in either format. */
export function extractText(content: string | any[] | null = []): string {
  if (typeof content === "string") return content;
  return (content ?? []).filter((part) => part.type === "text" && part.text.trim()).map((part) => part.text).join("\n");
}

/** Return a stored message as it was sent. */
export function fromStoredMessage({ role, content, original }: MessageView): ChatMessage {
  const { tool_calls, tool_call_id, content: parts } = (original ?? {}) as Partial<ChatMessage>;
  const files = Array.isArray(parts) ? parts.filter(isChatFile) : [];
  return { role, content: [{ type: "text", text: content }, ...files], tool_calls, tool_call_id };
}

/** Return a key that a message of a prompt shares with the one that stores it. The SDK may join or split parts of text. */
export function buildMatchKey({ role, content, tool_calls = [], tool_call_id }: ChatMessage): string {
  const files = Array.isArray(content) ? content.filter(isChatFile) : [];
  const sizes = files.map((part) => (part.image_url?.url ?? part.file?.file_data)?.length);
  return JSON.stringify([
    role,
    extractText(content).replace(/\s/g, ""),
    sizes,
    tool_call_id,
    tool_calls.map((call) => call.id),
  ]);
}

/** Return messages for a prompt. Models accept a tool call only with its results right after it: others become text, or are dropped. */
export function toPromptMessages(messages: readonly ChatMessage[]): any[] {
  const prompt: any[] = [];
  let toolNames = new Map<string, string>();
  for (const [position, message] of messages.entries()) {
    const { role, tool_call_id: toolCallId = "" } = message;
    const text = formatReplayText(message);
    const parts = (text: string) => text.trim() ? [{ type: "text", text }] : [];
    if (role === "assistant") {
      const calls = findAnsweredCalls(message, messages.slice(position + 1));
      toolNames = new Map(calls.map((call) => [call.toolCallId, call.toolName]));
      prompt.push({ role, content: [...parts(text), ...calls] });
    } else if (toolNames.has(toolCallId)) {
      const result = {
        type: "tool-result",
        toolCallId,
        toolName: toolNames.get(toolCallId),
        output: { type: "text", value: text },
      };
      prompt.push({ role, content: [result] });
      toolNames.delete(toolCallId);
    } else {
      prompt.push({ role: "user", content: parts(role === "user" || !text ? text : `${role}: ${text}`) });
    }
  }
  return prompt.filter((message) => message.content.length).reduce(appendMerging, []);
}

/** Append a message to a prompt, joining it with the last one if they have one role: many chat templates need roles to alternate. */
export function appendMerging(prompt: any[], message: any): any[] {
  const last = prompt.at(-1);
  if (last?.role === message.role) prompt[prompt.length - 1] = { ...message, content: [...last.content, ...message.content] };
  else prompt.push(message);
  return prompt;
}

function findAnsweredCalls({ tool_calls = [] }: ChatMessage, following: readonly ChatMessage[]): any[] {
  const end = following.findIndex((message) => !tool_calls.some((call) => call.id === message.tool_call_id));
  const results = new Set((end < 0 ? following : following.slice(0, end)).map((message) => message.tool_call_id));
  return tool_calls.filter((call) => call.function && results.has(call.id)).map((call) => ({
    type: "tool-call",
    toolCallId: call.id,
    toolName: call.function.name,
    input: parseToolArguments(call.function.arguments),
  }));
}

/** Parse the arguments of a tool call. A model wrote them, so they may be malformed, and APIs accept only an object. */
function parseToolArguments(text: string): object {
  try {
    const value = JSON.parse(text || "{}");
    return value?.constructor === Object ? value : { input: value };
  } catch {
    return { input: text };
  }
}

/** Return the text with placeholders for files: each SDK version represents files differently, and the model may not support them. */
function formatReplayText({ content }: ChatMessage): string {
  const files = Array.isArray(content) ? content.filter(isChatFile) : [];
  return [extractText(content), ...files.map((part) => part.image_url ? "[picture]" : "[file]")].filter(Boolean).join("\n");
}

function isChatFile(part: any): boolean {
  return part.type === "image_url" || part.type === "file";
}

function convertToolOutput(output: any): string | any[] {
  if (output?.type === "execution-denied") return output.reason ? `denied: ${output.reason}` : "denied";
  if (output?.type === "content") return toChatContent(output.value);
  const value = output?.value ?? null;
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** Return a text, or parts if there are files. */
function toChatContent(content: any[]): string | any[] {
  let remaining = FILES_LENGTH_MAX;
  const parts = content.flatMap((part): any[] => {
    if (part.type === "text") return part.text.trim() ? [{ type: "text", text: part.text }] : [];
    if (part.type === "custom") return [];
    const { data, url, text } = getFileSource(part);
    const { mediaType = "", filename } = part;
    const isImage = part.type.startsWith("image") || mediaType.startsWith("image");
    if (text?.trim()) return [{ type: "text", text }];
    if (url && isImage && url.length <= remaining) {
      remaining -= url.length;
      return [{ type: "image_url", image_url: { url } }];
    }
    const length = typeof data === "string" ? data.length : 4 * Math.ceil((data?.length ?? 0) / 3);
    if (!data || length > remaining) {
      const name = url && !url.startsWith("data:") ? url : filename ?? mediaType;
      return [{ type: "text", text: name ? `[file not stored: ${name}]` : "[file not stored]" }];
    }
    remaining -= length;
    const encoded = `data:${mediaType};base64,${typeof data === "string" ? data : encodeBase64(data)}`;
    return [
      isImage ? { type: "image_url", image_url: { url: encoded } } : { type: "file", file: { filename, file_data: encoded } },
    ];
  });
  return parts.some(isChatFile) ? parts : extractText(parts);
}

/** Version 7 of the SDK tags `data`. Before, it was bytes, Base64 or a URL, and a tool's file could have `url` instead. */
function getFileSource({ data, url }: any): { data?: string | Uint8Array; url?: string; text?: string } {
  if (data?.type) return { data: data.data, url: data.url?.toString(), text: data.text };
  return data instanceof URL ? { url: data.href } : { data, url };
}

function encodeBase64(bytes: Uint8Array): string {
  let text = "";
  for (let start = 0; start < bytes.length; start += 8192) text += String.fromCharCode(...bytes.subarray(start, start + 8192));
  return btoa(text);
}
