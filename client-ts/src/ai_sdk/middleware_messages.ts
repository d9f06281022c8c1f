/** Converts between the messages of the AI SDK's providers and engram's, for `engramMemory`. Pure. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { encodeParts } from "../frameworks/attachments.ts";
import {
  buildToolCall,
  type ChatMessage,
  extractText,
  isFilePart,
  parseToolArguments,
  type Part,
} from "../frameworks/messages.ts";
import { formatToolOutput, readPart } from "./parts.ts";

/** Convert a prompt message or a model's answer to engram messages; none if it is empty. */
export function toChatMessages({ role, content }: { role: string; content: any }): ChatMessage[] {
  if (role === "tool") {
    const results = content.filter((part: any) => part.type === "tool-result");
    return results.map(({ toolCallId, output }: any) => ({
      role,
      tool_call_id: toolCallId,
      content: output?.type === "content" ? toChatContent(output.value) : formatToolOutput(output),
    }));
  }
  if (role === "user") {
    const converted = toChatContent(content);
    return converted ? [{ role, content: converted }] : [];
  }
  if (role !== "assistant") return [];
  const text = extractText(content);
  const calls = content.filter((part: any) => part.type === "tool-call" && !part.providerExecuted);
  const tool_calls = calls.map((part: any) => buildToolCall(part.toolCallId, part.toolName, part.input));
  if (!text && !tool_calls.length) return [];
  return [{ role, content: text || null, ...(tool_calls.length ? { tool_calls } : {}) }];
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

/** Return the text with placeholders for files: each SDK version represents files differently, and the model may not support them. */
function formatReplayText({ content }: ChatMessage): string {
  const files = Array.isArray(content) ? content.filter(isFilePart) : [];
  return [extractText(content), ...files.map((part) => part.type === "image_url" ? "[picture]" : "[file]")].filter(Boolean)
    .join("\n");
}

/** Return a text, or parts if there are files. */
function toChatContent(content: any[]): string | Part[] {
  const parts = encodeParts(content.map(readPart)).filter((part) => part.type !== "text" || part.text.trim());
  return parts.some(isFilePart) ? parts : extractText(parts);
}
