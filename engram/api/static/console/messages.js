// Messages as they are read: people in bubbles, agents as plain text, a call of a tool together with what came of it.

import { forget } from "./acts.js";
import { face } from "./directory.js";
import { h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { called, clock, counted, day, minute, number } from "./words.js";

/** @import { MessageView, SessionView } from "./answers.d.ts" */
/** @typedef {{ kind: "fact" | "summary" | "deletion", index: number, text?: string }} Note Something besides messages that happened. */
/** @typedef {{ id: string, name: string, given: unknown }} Call */

/**
 * Draw messages, each once: what was opened in one stays open when others come.
 *
 * @param {SessionView} view
 */
export function drawing(view) {
  /** @type {Map<string, HTMLElement>} */
  let drawn = new Map();
  /**
   * Return the messages, with what became known between them, and a line where a day begins.
   *
   * @param {MessageView[]} messages
   * @param {Note[]} notes In the order of the log.
   * @param {boolean} isLast Whether the conversation ends with these messages.
   */
  return (messages, notes, isLast) => {
    const first = messages[0]?.index ?? 0;
    const left = notes.filter((each) => each.index >= first);
    /** @type {HTMLElement[]} */
    const rows = [];
    /** @type {typeof drawn} */
    const kept = new Map();
    let today = "";
    messages.forEach((message, place) => {
      while (left.length && left[0].index < message.index) rows.push(noteRow(/** @type {Note} */ (left.shift())));
      const own = day(message.timestamp);
      if (own !== today) rows.push(h("li", { class: "day" }, own));
      today = own;
      const key = [messages[place - 1]?.id, message.id, messages[place + 1]?.id].join("\n");
      const element = drawn.get(key) ?? block(view, message, messages, place);
      kept.set(key, element);
      rows.push(element);
    });
    if (isLast) rows.push(...left.map(noteRow));
    drawn = kept;
    return rows;
  };
}

const NOTES = /** @type {const} */ ({
  fact: ["fact", "Remembered: "],
  deletion: ["gone", "A message was forgotten"],
  summary: ["summary", "Older messages were summarized. The model gets that in their place"],
});

/** @param {Note} note */
function noteRow({ kind, index, text }) {
  const [name, word] = NOTES[kind];
  return h(
    "li",
    { class: `event ${name}`, "data-index": index },
    icon(name),
    h("span", {}, word, text === undefined ? "" : said(text, "text")),
  );
}

/**
 * @param {SessionView} view
 * @param {MessageView} message
 * @param {MessageView[]} all
 * @param {number} place
 */
function block(view, message, all, place) {
  const { role, id, index } = message;
  const at = { id: `m-${id}`, "data-index": index };
  const calls = callsOf(message);
  const drawn = calls.map((each, nth) => callRow(each, resultOf(all, place, each.id, nth)));
  if (role === "tool") return answer(message, all, place, at);
  if (!message.content && calls.length) return h("li", { class: "message tool", ...at }, ...drawn);
  const before = all[place - 1];
  const speakers = /** @type {Record<string, string>} */ ({
    user: message.name ?? view.user_id ?? "user",
    assistant: view.agent_id ?? "assistant",
  });
  const speaker = speakers[role] ?? role;
  const isSame = before && before.role === role && before.name === message.name && role !== "assistant";
  return h(
    "li",
    { class: `message ${role}${isSame ? " same" : ""}`, ...at },
    h(
      "div",
      { class: "speaker" },
      face(speaker, role === "user" ? "user" : "agent"),
      h("b", {}, said(speaker)),
      h("time", { datetime: message.timestamp, title: clock(message.timestamp) }, minute(message.timestamp)),
      role === "assistant"
        ? h("a", {
          class: "why",
          href: to(["sessions", view.session_id, "context"], { for: id }),
          title: "What the model had when it said this",
        }, "Why this answer?")
        : "",
      details(view, message),
    ),
    h("div", { class: "text" }, said(message.content || "(no text)")),
    ...drawn,
  );
}

/**
 * @param {SessionView} view
 * @param {MessageView} message
 */
function details(view, message) {
  const open = h("details", {
    class: "more",
    ontoggle: () => open.open && open.childElementCount < 2 && open.append(box(view, message)),
  }, h("summary", { "aria-label": "Details of this message" }, "···"));
  return open;
}

/**
 * @param {SessionView} view
 * @param {MessageView} message
 */
function box(view, { id, timestamp, created_at, index, tokens, embedding, metadata, data }) {
  const told = {
    id,
    said: clock(timestamp),
    stored: clock(created_at),
    "log entry": number(index),
    tokens: number(tokens),
    "found by": embedding === "done" ? "words and meaning" : `words (vectors ${embedding})`,
  };
  const more = Object.entries({ metadata, data }).filter(([, value]) => value && Object.keys(Object(value)).length);
  return h(
    "div",
    { class: "box" },
    h("dl", {}, ...Object.entries(told).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, said(value))])),
    ...more.map(([name, value]) =>
      h("div", {}, h("p", { class: "label" }, name), h("pre", {}, JSON.stringify(value, null, 2)))
    ),
    forget(view.session_id, id),
  );
}

/**
 * Return the calls of tools in a message, whichever chat API it is of.
 *
 * @param {MessageView} message
 * @returns {Call[]}
 */
export function callsOf({ original }) {
  const sent = /** @type {any} */ (original);
  if (!sent) return [];
  const parts = Array.isArray(sent.content) ? sent.content : [];
  const used = parts.filter((/** @type {any} */ part) => part?.type === "tool_use");
  const item = sent.type === "function_call" ? [sent] : [];
  return [...(sent.tool_calls ?? []), ...used, ...item].map((each) => ({
    id: each.call_id ?? each.id,
    name: each.function?.name ?? each.name ?? "a tool",
    given: each.function?.arguments ?? each.arguments ?? each.input,
  }));
}

/**
 * Return the result of a call: the one that names it, else the one in its place.
 *
 * @param {MessageView[]} all
 * @param {number} place Of the message with the call.
 * @param {string} id
 * @param {number} nth
 */
function resultOf(all, place, id, nth) {
  const end = all.findIndex((each, at) => at > place && each.role !== "tool");
  const results = all.slice(place + 1, end < 0 ? undefined : end);
  const named = (/** @type {any} */ sent) => sent?.tool_call_id ?? sent?.call_id ?? sent?.content?.[0]?.tool_use_id;
  const unnamed = results.filter((each) => !named(each.original));
  return results.find((each) => named(each.original) === id) ?? unnamed[nth];
}

/**
 * @param {Call} call
 * @param {MessageView | undefined} answered
 */
function callRow(call, answered) {
  const { does, told } = called(call.name, call.given);
  const result = answered?.content ?? "";
  const [first, ...rest] = result.split("\n");
  return h(
    "details",
    { class: "call" },
    h(
      "summary",
      {},
      icon("tool", "a call of a tool"),
      h("span", { class: "does" }, h("b", {}, said(does)), " ", said(told, "told")),
      h(
        "span",
        { class: "result" },
        answered ? "→ " : "no result",
        said(first),
        rest.length ? h("i", {}, ` +${counted(rest.length, "line")}`) : "",
      ),
    ),
    h("p", { class: "label" }, said(call.name), " was called with"),
    h("pre", {}, said(pretty(call.given))),
    result ? h("p", { class: "label" }, "and said") : "",
    result ? h("pre", {}, said(result)) : "",
  );
}

/** @param {unknown} given */
function pretty(given) {
  try {
    return JSON.stringify(typeof given === "string" ? JSON.parse(given) : given, null, 2);
  } catch {
    return String(given);
  }
}

/**
 * Return the result of a tool. Where its call stands before it, that shows it.
 *
 * @param {MessageView} message
 * @param {MessageView[]} all
 * @param {number} place
 * @param {Record<string, string | number>} at
 */
function answer(message, all, place, at) {
  const before = all.slice(0, place).findLast((each) => each.role !== "tool");
  if (before && callsOf(before).length) return h("li", { class: "message tool", ...at, hidden: true });
  return h(
    "li",
    { class: "message tool", ...at },
    h(
      "details",
      { class: "call" },
      h(
        "summary",
        {},
        icon("tool", "a tool"),
        h("span", { class: "result" }, "→ ", said(message.content.split("\n")[0])),
      ),
      h("pre", {}, said(message.content)),
    ),
  );
}
