/** Reads the parts of messages that the AI SDK gives to its providers. Pure. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import type { Attachment, Attachments } from "../frameworks/attachments.ts";
import type { ChatMessage } from "../frameworks/messages.ts";

/** Return the text or the file of a part of a user's message or a tool's result. */
export function readPart(part: any): string | Attachment {
  if (part.type === "text") return part.text;
  if (part.type === "custom") return "";
  const { data, url, text } = getFileSource(part);
  const mediaType = part.mediaType ?? (part.type.startsWith("image") ? "image/*" : "");
  return text?.trim() ? text : { mediaType, filename: part.filename, data, url };
}

/** Version 7 of the SDK tags `data`. Before, it was bytes, Base64 or a URL, and a tool's file could have `url` instead. */
function getFileSource({ data, url }: any): { data?: string | Uint8Array; url?: string; text?: string } {
  if (data?.type) return { data: data.data, url: data.url?.toString(), text: data.text };
  return data instanceof URL ? { url: data.href } : { data, url };
}

/** Return the message for a tool's result. */
export function encodeResult({ toolCallId, output }: any, attachments: Attachments<any>): ChatMessage {
  const content = output.type === "content" ? attachments.encode(output.value, readPart) : formatToolOutput(output);
  const isPlain = ["text", "content"].includes(output.type) || (output.type === "json" && typeof output.value === "string");
  const data = isPlain ? undefined : { output_type: output.type };
  return { role: "tool", tool_call_id: toolCallId, content, data };
}

/** Return the text of a tool's output that has no parts. */
function formatToolOutput(output: any): string {
  if (output?.type === "execution-denied") return output.reason ? `denied: ${output.reason}` : "denied";
  const value = output?.value ?? null;
  return typeof value === "string" ? value : JSON.stringify(value);
}

/** Return whether a result or a stream part reports a failed generation. Since version 6 the finish reason is an object. */
export function isFailure({ type, finishReason }: any): boolean {
  return type === "error" || (finishReason?.unified ?? finishReason) === "error";
}
