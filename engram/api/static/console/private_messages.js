// The mark `private`: its label, and which messages it covers. The node's rule is in `private_exchanges.py`.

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
 * Return whether a message is private, or part of the reply to a private one.
 *
 * The mark of an erased message still covers its reply. The history has a deletion in the place of that message, but
 * not its mark, so the result is then "unknown".
 *
 * @param {string} session
 * @param {MessageView} message
 * @returns {Promise<Privacy>}
 */
export async function fetchPrivacy(session, message) {
  if (message.private) return "private";
  if (message.role === "system" || hasUserText({ ...message, text: message.content })) return "ordinary";
  let isBeforeMessage = false;
  let followsErasure = false;
  const pages = requestPages(["sessions", session, "history"], HISTORY_PARAMETERS);
  for await (const { events } of /** @type {AsyncGenerator<EventHistory>} */ (pages)) {
    for (const event of events) {
      if (!isBeforeMessage) isBeforeMessage = event.message_id === message.id;
      else if (event.private) return "private";
      else if (event.type === "MessageDeleted") followsErasure = true;
      else if (hasUserText(event)) return followsErasure ? "unknown" : "ordinary";
    }
  }
  return followsErasure || !isBeforeMessage ? "unknown" : "ordinary";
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
