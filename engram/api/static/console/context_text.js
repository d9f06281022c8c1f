// Renders the text of a context item by item, each with the reason why it is included.

import { buildApiUrl, buildContextRequest, request } from "./api.js";
import { copyToClipboard, h, setChildren, userText } from "./dom.js";
import { findItemLoader } from "./editables.js";
import { linkToFile, renderForgetFile, renderPlace } from "./files.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { explainItem, findCandidate, renderScores } from "./explanations.js";
import { formatCount, formatDate, formatTime } from "./format.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @typedef {{ section: string, item: Item, text: string }} Piece */
/** @typedef {{ user: string | null, at: unknown }} View The user and the moment of a context. */
/** @typedef {{ name: string, heading: string, pieces: Piece[] }} Section */

const PREFIX_LENGTH = 120;

/** @type {Record<string, string>} The formats that have messages. */
export const FORMAT_LABELS = { openai: "OpenAI", anthropic: "Anthropic" };

/**
 * Split the text of a context into its items, each located by its prefix; null if they do not add up to the text.
 *
 * @param {Context} context
 * @returns {Section[] | null}
 */
export function splitContextText({ context: text, sections }) {
  /** @type {{ section: string, item: Item, start: number, heading: string }[]} */
  const starts = [];
  let from = 0;
  for (const section of sections) {
    // A message that only calls tools may have no line.
    for (const [position, item] of section.items.filter((item) => item.excerpt).entries()) {
      const prefix = item.file && position ? "\n- [" : (item.excerpt ?? "").split("\n")[0].slice(0, PREFIX_LENGTH);
      const at = text.indexOf(prefix, from);
      if (at < 0) return null;
      const start = Math.max(text.lastIndexOf("\n", at) + 1, from);
      const heading = position ? "" : text.slice(text.lastIndexOf("\n\n", start - 1) + 1, start).trim();
      starts.push({ section: section.name, item, start, heading });
      from = at + prefix.length;
    }
  }
  const split = sections.filter(({ items }) => items.some((item) => item.excerpt)).map(({ name }) => {
    const sectionStarts = starts.filter((entry) => entry.section === name);
    const pieces = sectionStarts.map(({ item, start }) => {
      const next = starts.find((entry) => entry.start > start);
      const isSameSection = next?.section === name;
      const end = next ? (isSameSection ? next.start : text.lastIndexOf("\n\n", next.start)) : text.length;
      return { section: name, item, text: text.slice(start, end).replace(/(?<!\n)\n+$/, "") };
    });
    return { name, heading: sectionStarts[0].heading, pieces };
  });
  const shown = split.flatMap(({ heading, pieces }) => [heading, ...pieces.map((piece) => piece.text)]).join("");
  return shown.replaceAll("\n", "") === text.replaceAll("\n", "") ? split : null;
}

/**
 * @param {Context} context
 * @param {string[]} path The API path.
 * @param {Record<string, any>} parameters
 * @param {string | null} user
 * @param {boolean} wasSent Whether the model got this context.
 */
export function renderContextText(context, path, parameters, user, wasSent) {
  const text = h("div", { class: "sheet", role: "group", "aria-label": "The text that the model gets" });
  const sections = splitContextText(context);
  const sentFormat = context.arguments ? "prompt" : parameters.format in FORMAT_LABELS ? parameters.format : "text";
  const labels = context.arguments ? { prompt: "Prompt" } : FORMAT_LABELS;
  let displayedText = context.context;
  function showAsText() {
    displayedText = context.context;
    if (!displayedText) {
      return setChildren(text, [h("p", { class: "empty" }, "Nothing: no pinned fact, and no memory that matches.")]);
    }
    setChildren(
      text,
      sections
        ? sections.map((section) => renderSection(context, section, { user, at: parameters.as_of }))
        : [h("pre", {}, userText(displayedText))],
    );
  }
  /** @param {string} format */
  async function showFormat(format) {
    if (format === "text") showAsText();
    else {
      displayedText = format === "curl" ? formatCurl(path, parameters) : formatModelInput(
        format === sentFormat ? context : await request(path, buildContextRequest(path, { ...parameters, format })),
      );
      setChildren(text, [h("pre", {}, userText(displayedText))]);
    }
    for (const button of formats.querySelectorAll("button")) {
      button.setAttribute("aria-pressed", String(button.dataset.format === format));
    }
  }
  const formats = h(
    "div",
    { class: "formats", role: "group", "aria-label": "Form" },
    ...Object.entries({ text: "Text", ...labels, curl: "curl" }).map(([name, label]) =>
      h(
        "button",
        { "data-format": name, onclick: () => showFormat(name) },
        label,
        wasSent && name === sentFormat && h("span", { role: "img", "aria-label": "as sent" }, " ✓"),
      )
    ),
  );
  // The text lacks tool calls, images and reasoning, which the messages have.
  const isTextComplete = (context.messages ?? []).every(({ role: _, content, name: _name, ...others }) =>
    typeof content === "string" && !Object.keys(others).length
  );
  showFormat(context.arguments || (wasSent && !isTextComplete) ? sentFormat : "text");
  return h(
    "div",
    { class: "paper" },
    h(
      "div",
      { class: "tools" },
      h("h2", {}, "The text"),
      formats,
      h(
        "button",
        { class: "quiet copy", onclick: () => copyToClipboard(displayedText, "The text") },
        icon("copy"),
        "Copy",
      ),
    ),
    text,
  );
}

/**
 * @param {string[]} path
 * @param {Record<string, any>} contextParameters
 */
function formatCurl(path, contextParameters) {
  const { parameters, body } = buildContextRequest(path, contextParameters);
  const command = `curl '${buildApiUrl(path, parameters).replaceAll("'", "%27")}'`;
  if (!body) return command;
  return `${command} -H 'Content-Type: application/json' -d '${JSON.stringify(body).replaceAll("'", "\\u0027")}'`;
}

/** @param {Context} context */
function formatModelInput({ system, messages, arguments: prompt }) {
  return JSON.stringify(prompt ?? (system ? { system, messages } : messages), null, 2);
}

/**
 * @param {Context} context
 * @param {Section} section
 * @param {View} view
 */
function renderSection(context, { name, heading, pieces }, view) {
  const [title, ...notices] = heading.split("\n");
  let previousReason = "";
  return h(
    "section",
    { class: `part ${name}` },
    h("h3", {}, title),
    notices.map((notice) => h("p", { class: "guess-notice" }, notice)),
    ...pieces.map((piece, position) => {
      const { short, full } = explainItem(context, name, piece.item, position, pieces.length);
      const isSame = short === previousReason && !piece.item.guess; // other repeated reasons are shown once
      previousReason = short;
      return renderPiece(context, piece, isSame ? "" : short, full, view);
    }),
  );
}

/**
 * @param {Context} context
 * @param {Piece} piece
 * @param {string} short
 * @param {string} full
 * @param {View} view
 */
function renderPiece(context, { section, item, text }, short, full, { user, at }) {
  const load = findItemLoader(section, item, user);
  const isMessage = ["memories", "conversation", "wishes", "profile"].includes(section);
  const timeText = `${isMessage ? "said" : "kept"} on ${formatDate(item.timestamp)}, ${formatTime(item.timestamp)}`;
  const candidate = section === "memories" ? findCandidate(context, item) : undefined;
  const source = linkTo(
    ["sessions", item.session_id],
    item.message_id ? { m: item.message_id } : { m: isMessage ? item.id : null, at: item.index },
  );
  return h(
    "details",
    { class: item.guess ? "piece guess" : "piece", name: "piece" },
    h("summary", {}, userText(text, "text"), h("span", { class: "note" }, short)),
    h(
      "div",
      { class: "reason" },
      h("p", {}, full),
      candidate?.reason === "match" ? renderScores(candidate.search) : "",
      h(
        "p",
        { class: "sub" },
        formatCount(item.tokens, "token"),
        section === "today" ? "" : [" · ", item.session_id ? h("a", { href: source }, timeText) : timeText],
        item.file && [" · ", h("a", { href: linkToFile(item, at) }, renderPlace(item))],
      ),
      item.file && !at && renderForgetFile(item),
      load && renderMemoryActions(item.excerpt ?? "", load, item.role !== "tool"),
    ),
  );
}
