// Renders messages: users in bubbles, agents without, and each tool call together with its result.

import { request } from "./api.js";
import { loadMessage } from "./editables.js";
import { renderMarkdown } from "./markdown.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { getSpeaker, renderAvatar } from "./session_cache.js";
import { h, userText } from "./dom.js";
import { icon } from "./icons.js";
import { renderPrivateLabel } from "./private_messages.js";
import { linkTo } from "./router.js";
import {
  describeLookUp,
  describeToolCall,
  formatCount,
  formatDateTime,
  formatDay,
  formatNumber,
  formatTime,
  truncate,
} from "./format.js";

/** @import { MessageView, SessionView } from "./answers.d.ts" */
/** @typedef {{ kind: "fact" | "summary" | "deletion", index: number, text?: string }} Note An event to show between messages. */
/** @typedef {{ id: string, name: string, input: unknown }} Call */

export const MEMORY_TOOL = "search_memory";

/**
 * Return a function that renders messages. It reuses elements, so that expanded details stay open when more messages arrive.
 *
 * @param {SessionView} session
 */
export function createMessageRenderer(session) {
  /** @type {Map<string, HTMLElement>} */
  let cache = new Map();
  /**
   * Return rows for the messages, with notes between them and a divider at the start of each day.
   *
   * @param {MessageView[]} messages
   * @param {Note[]} notes In the order of the log.
   * @param {boolean} isLast Whether the conversation ends with these messages.
   */
  return (messages, notes, isLast) => {
    const first = messages[0]?.index ?? 0;
    const pendingNotes = notes.filter((note) => note.index >= first);
    /** @type {HTMLElement[]} */
    const rows = [];
    /** @type {typeof cache} */
    const nextCache = new Map();
    let currentDay = "";
    messages.forEach((message, position) => {
      while (pendingNotes.length && pendingNotes[0].index < message.index) {
        rows.push(renderNoteRow(/** @type {Note} */ (pendingNotes.shift())));
      }
      const messageDay = formatDay(message.timestamp);
      if (messageDay !== currentDay) rows.push(h("li", { class: "day" }, messageDay));
      currentDay = messageDay;
      const key = [messages[position - 1]?.id, message.id, messages[position + 1]?.id].join("\n");
      const element = cache.get(key) ?? renderMessage(session, message, messages, position);
      nextCache.set(key, element);
      rows.push(element);
    });
    if (isLast) rows.push(...pendingNotes.map(renderNoteRow));
    cache = nextCache;
    return rows;
  };
}

const NOTES = /** @type {const} */ ({
  fact: ["fact", "Pinned: "],
  deletion: ["gone", "A message was forgotten"],
  summary: ["summary", "Older messages were summarized. A context with summaries has that in their place"],
});

/** @param {Note} note */
function renderNoteRow({ kind, index, text }) {
  const [name, label] = NOTES[kind];
  return h(
    "li",
    { class: `event ${name}`, "data-index": index },
    icon(name),
    h("span", {}, label, text === undefined ? "" : userText(text, "text")),
  );
}

/**
 * @param {SessionView} session
 * @param {MessageView} message
 * @param {MessageView[]} messages
 * @param {number} position
 */
function renderMessage(session, message, messages, position) {
  const { role, id, index } = message;
  const attributes = { id: `m-${id}`, "data-index": index };
  const calls = extractToolCalls(message);
  const callRows = calls.map((call) => renderToolCall(call, message, findToolResult(messages, position, call, calls)));
  if (splitResults(message).every(isResult)) return renderToolResult(message, messages, position, attributes);
  if (!message.content && calls.length) return h("li", { class: "message tool", ...attributes }, ...callRows);
  const previous = messages[position - 1];
  const speaker = getSpeaker(session, message);
  const isSameSpeaker = previous && previous.role === role && previous.name === message.name && role !== "assistant";
  return h(
    "li",
    { class: `message ${role}${isSameSpeaker ? " same" : ""}`, ...attributes },
    h(
      "div",
      { class: "speaker" },
      renderAvatar(speaker, role === "user" ? "user" : "agent"),
      h("b", {}, userText(speaker)),
      h(
        "time",
        { datetime: message.timestamp, title: formatDateTime(message.timestamp) },
        formatTime(message.timestamp),
      ),
      renderPrivateLabel(message),
      role === "assistant"
        ? h("a", {
          class: "why",
          href: linkTo(["sessions", session.session_id, "context"], { for: id }),
          title: "What the model had when it said this",
        }, "Why this answer?")
        : "",
      renderMessageMenu(session, message),
    ),
    message.reply_to && renderQuote(session, message.reply_to, messages),
    renderMarkdown(message.content || "(no text)"),
    ...callRows,
  );
}

/**
 * @param {SessionView} session
 * @param {string} id
 * @param {MessageView[]} loaded
 */
function renderQuote(session, id, loaded) {
  const path = ["sessions", session.session_id];
  const line = h("small", {}, "Answers ");
  function show(/** @type {MessageView} */ parent) {
    const quote = [userText(getSpeaker(session, parent)), ": ", userText(truncate(parent.content))];
    line.append(h("a", { href: linkTo(path, { m: id }) }, quote));
  }
  const parent = loaded.find((message) => message.id === id);
  if (parent) show(parent);
  else request([...path, "messages", id]).then(show, () => line.append("a message that was not found"));
  return line;
}

/**
 * @param {SessionView} session
 * @param {MessageView} message
 */
function renderMessageMenu(session, message) {
  const menu = h("details", {
    class: "more",
    ontoggle: () => menu.open && menu.childElementCount < 2 && menu.append(renderMessageDetails(session, message)),
  }, h("summary", { "aria-label": "Details of this message" }, "···"));
  return menu;
}

/**
 * @param {SessionView} session
 * @param {MessageView} message
 */
function renderMessageDetails(
  session,
  { id, content, timestamp, created_at, index, tokens, embedding, metadata, data },
) {
  const properties = {
    id,
    said: formatDateTime(timestamp),
    stored: formatDateTime(created_at),
    "log entry": formatNumber(index),
    tokens: formatNumber(tokens),
    "found by": embedding === "done" ? "words and meaning" : `words (vectors ${embedding})`,
  };
  const extras = Object.entries({ metadata, data }).filter(([, value]) => value && Object.keys(Object(value)).length);
  return h(
    "div",
    { class: "box" },
    h(
      "dl",
      {},
      ...Object.entries(properties).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, userText(value))]),
    ),
    ...extras.map(([name, value]) =>
      h("div", {}, h("p", { class: "label" }, name), h("pre", {}, JSON.stringify(value, null, 2)))
    ),
    h("details", {}, h("summary", {}, "Plain text"), h("pre", {}, userText(content))),
    renderMemoryActions(content, () => loadMessage(session.session_id, id)),
  );
}

/**
 * Return the tool calls of a message, in the format of any supported chat API.
 *
 * @param {MessageView} message
 * @returns {Call[]}
 */
export function extractToolCalls({ original, name }) {
  const raw = /** @type {any} */ (original);
  if (!raw) return [];
  const parts = Array.isArray(raw.content) ? raw.content : [];
  const toolUses = parts.filter((/** @type {any} */ part) => part?.type === "tool_use");
  const item = raw.type === "function_call" ? [{ name, ...raw }] : [];
  return [...(raw.tool_calls ?? []), ...toolUses, ...item].map((call) => ({
    id: call.call_id ?? call.id,
    name: call.function?.name ?? call.name ?? "a tool",
    input: call.function?.arguments ?? call.arguments ?? call.input,
  }));
}

const isResult = (/** @type {MessageView} */ { role }) => role === "tool";

/**
 * Anthropic's results are blocks of a user's turn: return a tool's message for each, and the turn for other blocks.
 *
 * @param {MessageView} message
 * @returns {MessageView[]}
 */
function splitResults(message) {
  const blocks = Object(message.original).content;
  if (isResult(message) || !blocks?.[0]?.type) return [message];
  return blocks.map((/** @type {any} */ block) => {
    if (block?.type !== "tool_result") return message;
    const content = [block.content].flat().map((part) => part?.text ?? part?.type ?? part).join("\n");
    return { ...message, role: "tool", content, original: block };
  });
}

/**
 * Return the result of a tool call: the one with its id, or else the one at the same position.
 *
 * @param {MessageView[]} messages
 * @param {number} position The position of the message with the call.
 * @param {Call} call
 * @param {Call[]} calls All of that message.
 */
function findToolResult(messages, position, call, calls) {
  // The Responses API has an item for each call.
  const end = messages.findIndex((message, index) =>
    index > position && !splitResults(message).some(isResult) && Object(message.original).type !== "function_call"
  );
  const results = messages.slice(position + 1, end < 0 ? undefined : end).flatMap(splitResults).filter(isResult);
  const getCallId = (/** @type {any} */ raw) => raw?.tool_call_id ?? raw?.call_id ?? raw?.tool_use_id;
  const unnamed = results.filter((message) => !getCallId(message.original));
  const answered = unnamed.length < calls.length ? calls.filter(({ name }) => name !== MEMORY_TOOL) : calls;
  return results.find(({ original }) => call.id && getCallId(original) === call.id) ?? unnamed[answered.indexOf(call)];
}

/**
 * @param {Call} call
 * @param {MessageView} callMessage
 * @param {MessageView | undefined} resultMessage
 */
function renderToolCall(call, callMessage, resultMessage) {
  const { action, argumentsText } = describeToolCall(call.name, call.input);
  const result = resultMessage?.content ?? "";
  const [first, ...rest] = result.split("\n");
  const isLookUp = call.name === MEMORY_TOOL && !result; // a framework stores an empty result
  const status = resultMessage ? "→ " : "no result";
  return h(
    "details",
    { class: "call" },
    h(
      "summary",
      {},
      icon("tool", "a call of a tool"),
      h(
        "span",
        { class: "does" },
        renderPrivateLabel(callMessage, resultMessage),
        h("b", {}, userText(action)),
        " ",
        userText(isLookUp ? describeLookUp(call.input) : argumentsText, "told"),
      ),
      h(
        "span",
        { class: "result" },
        isLookUp ? "result not stored: see “Why this answer?”" : status,
        userText(first),
        rest.length ? h("i", {}, ` +${formatCount(rest.length, "line")}`) : "",
      ),
    ),
    h("p", { class: "label" }, userText(call.name), " was called with"),
    h("pre", {}, userText(formatJson(call.input))),
    result ? h("p", { class: "label" }, "and said") : "",
    result ? h("pre", {}, userText(result)) : "",
  );
}

/** @param {unknown} input */
function formatJson(input) {
  try {
    return JSON.stringify(typeof input === "string" ? JSON.parse(input) : input, null, 2);
  } catch {
    return String(input);
  }
}

/**
 * Return the row for a tool result. It is hidden if the preceding tool call already shows the result.
 *
 * @param {MessageView} message
 * @param {MessageView[]} messages
 * @param {number} position
 * @param {Record<string, string | number>} attributes
 */
function renderToolResult(message, messages, position, attributes) {
  const previous = messages.slice(0, position).findLast((earlier) => !splitResults(earlier).every(isResult));
  if (previous && extractToolCalls(previous).length) {
    return h("li", { class: "message tool", ...attributes, hidden: true });
  }
  return h(
    "li",
    { class: "message tool", ...attributes },
    h(
      "details",
      { class: "call" },
      h(
        "summary",
        {},
        icon("tool", "a tool"),
        h("span", { class: "result" }, renderPrivateLabel(message), "→ ", userText(message.content.split("\n")[0])),
      ),
      h("pre", {}, userText(message.content)),
    ),
  );
}
