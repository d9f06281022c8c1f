// The mark `private`: its label, and which messages it covers. The node's rule is in `replies.py`.

import { requestPages } from "./api.js";
import { h } from "./dom.js";

/** @import { EventHistory, MessageView } from "./answers.d.ts" */
/** @typedef {"private" | "ordinary" | "unknown"} Privacy */

const HISTORY_PARAMETERS = { order: "desc", types: "MessageAppended,MessageDeleted", limit: 200 };

/**
 * Return the label if any of the messages has the mark.
 *
 * @param {...({ private?: boolean } | undefined)} messages
 */
export function renderPrivateLabel(...messages) {
  return messages.some((message) => message?.private) && h("span", { class: "private" }, "private");
}

/**
 * Return whether a message is private, or replies to a private one. It is "unknown" if a mark may reach it through a
 * thread or another reply, or from an erased message: the history has that deletion, but not the mark.
 *
 * @param {string} session
 * @param {MessageView} message
 * @returns {Promise<Privacy>}
 */
export async function fetchPrivacy(session, message) {
  if (message.private) return "private";
  if (message.role === "system" || hasUserText({ ...message, text: message.content })) return "ordinary";
  const links = new Set([message.reply_to].filter(Boolean));
  let isBeforeMessage = false;
  let precedesQuestion = false;
  let isInExchange = true;
  let isInDoubt = false;
  const pages = requestPages(["sessions", session, "history"], HISTORY_PARAMETERS);
  for await (const { events } of /** @type {AsyncGenerator<EventHistory>} */ (pages)) {
    for (const event of events) {
      const { message_id: id, role } = event;
      if (!isBeforeMessage) {
        isBeforeMessage = id === message.id;
        continue;
      }
      const link = Object(event.original).reply_to;
      const isAnswer = role === "assistant" && event.text && isPlainText(event, /(text|thinking)$/);
      if (isAnswer && precedesQuestion) isInExchange = false;
      if (role !== "system") precedesQuestion = hasUserText(event);
      if (event.private && (message.reply_to ? id === message.reply_to : isInExchange)) return "private";
      if (links.delete(id) || links.has(link) || isInExchange) {
        isInDoubt ||= event.private || event.type === "MessageDeleted";
        if (link && !hasUserText(event)) links.add(link);
      }
    }
    if (!isInExchange && !links.size) break;
  }
  return isInDoubt || !isBeforeMessage ? "unknown" : "ordinary";
}

/**
 * Return whether a message has no tool call, and only parts of the given types.
 *
 * @param {{ role?: string, original?: unknown }} message
 */
export function isPlainText({ role, original }, types = /text$/) {
  const { content, tool_calls: calls, function_call: call, type = "message" } = Object(original);
  const hasOtherParts = Array.isArray(content) && content.some((part) => !types.test(part?.type));
  return role !== "tool" && type === "message" && !calls?.length && !call && !hasOtherParts;
}

/**
 * In some chat APIs, tool results are messages with the role `user`.
 *
 * @param {{ role?: string, text?: string, original?: unknown }} message
 */
function hasUserText({ role, text, original }) {
  const { content } = Object(original);
  const types = Array.isArray(content) ? content.map((part) => part?.type) : [];
  return role === "user" && Boolean(text) && (types.includes("text") || !types.includes("tool_result"));
}
