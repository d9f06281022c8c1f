/** Gives a stored chat back to `useChat`, as after a reload of the page. */

import { CALL_OPTIONS, checkOptions, toArray } from "../arguments.ts";
import type { CallOptions } from "../call.ts";
import { decodePart, formatFileUrl } from "../frameworks/attachments.ts";
import { type ChatMessage, extractText, fromStoredMessage, listParts, parseToolArguments } from "../frameworks/messages.ts";
import { sendUnstored } from "../frameworks/session_writer.ts";
import { tryParseJson } from "../responses.ts";
import { MEMORY_TOOL } from "../search_context.ts";
import { checkSession, type Session } from "../session.ts";
import type { MessageView } from "../wire.ts";

export interface LoadOptions extends CallOptions {
  /**
   * The tools that need the user's approval. If the chat ends with a call of one, it asks again.
   * That does not work if the SDK signs its approvals, because the new request has no signature.
   */
  approvals?: readonly string[];
}

/** A `UIMessage` of the SDK. */
export interface LoadedMessage {
  id: string;
  role: "user" | "assistant";
  parts: UiPart[];
}

type UiPart = { type: string; [field: string]: unknown };

/** Return a session's chat as the SDK's `UIMessage`s, with files and the app's tools, but without thinking and look-ups. */
export async function loadMessages<Message = LoadedMessage>(session: Session, options: LoadOptions = {}): Promise<Message[]> {
  checkSession("loadMessages", session, "latest");
  const { approvals = [], ...others } = checkOptions("loadMessages", options, ["approvals", ...CALL_OPTIONS]);
  const toolNames = toArray("approvals", approvals);
  await sendUnstored(session, others);
  const messages = groupTurns(await session.messages(others).all());
  for (const message of messages) {
    // The SDK refuses a chat that has a call without a result.
    message.parts = message.parts.flatMap((part) => {
      if (!part.toolCallId || part.state) return [part];
      const awaitsApproval = message === messages.at(-1) && toolNames.some((name) => part.type === `tool-${name}`);
      return awaitsApproval ? [{ ...part, state: "approval-requested", approval: { id: `approval-${part.toolCallId}` } }] : [];
    });
  }
  return messages.filter((message) => message.parts.some((part) => part.type !== "step-start")) as Message[];
}

/** The steps of a turn are one message. A call has no `state` until its result comes. */
function groupTurns(stored: readonly MessageView[]): LoadedMessage[] {
  const messages: LoadedMessage[] = [];
  const calls = new Map<string | undefined, UiPart>();
  for (const view of stored) {
    const message = fromStoredMessage(view);
    if (message.role === "user") {
      messages.push({ id: message.data?.source_id ?? view.id, role: "user", parts: listVisibleParts(message) });
    } else if (message.role === "assistant") {
      if (messages.at(-1)?.role !== "assistant") messages.push({ id: view.id, role: "assistant", parts: [] });
      const ownCalls = listCalls(message);
      for (const call of ownCalls) calls.set(call.toolCallId, call);
      messages.at(-1)!.parts.push({ type: "step-start" }, ...listVisibleParts(message), ...ownCalls);
    } else if (message.role === "tool") {
      Object.assign(calls.get(message.tool_call_id) ?? {}, readResult(message));
    }
  }
  return messages;
}

function listVisibleParts({ content }: ChatMessage): UiPart[] {
  return listParts(content).map(decodePart).filter(Boolean).map((value) =>
    typeof value === "string"
      ? { type: "text", text: value }
      : { type: "file", mediaType: value.mediaType, filename: value.filename, url: formatFileUrl(value) }
  );
}

function listCalls({ tool_calls = [] }: ChatMessage): (UiPart & { toolCallId: string })[] {
  return tool_calls.filter((call) => call.function && call.function.name !== MEMORY_TOOL).map((call) => ({
    type: `tool-${call.function.name}`,
    toolCallId: call.id,
    input: parseToolArguments(call.function.arguments),
  }));
}

function readResult({ content, data }: ChatMessage): object {
  const text = extractText(content);
  if (data?.output_type === undefined) return { state: "output-available", output: text };
  if (data.output_type !== "json") return { state: "output-error", errorText: text };
  return { state: "output-available", output: tryParseJson(text) ?? (text === "null" ? null : text) }; // it may have been shortened
}
