// Renders a context in one of its forms: as turns, as a text item by item, as JSON, or as the request for it.

import { buildApiUrl, buildContextRequest } from "./api.js";
import { copyToClipboard, h, setChildren, userText } from "./dom.js";
import { renderSection } from "./context_pieces.js";
import { icon } from "./icons.js";
import { renderTurns } from "./prompt_turns.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @import { Section, View } from "./context_pieces.js" */

const PREFIX_LENGTH = 120;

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
  const view = { user, at: parameters.as_of };
  let copiedText = "";
  /** @param {string} format */
  function getText(format) {
    if (format === "text") return context.context;
    if (format === "curl") return formatCurl(path, parameters);
    return JSON.stringify(context.arguments, null, 2);
  }
  /** @param {string} format */
  function showFormat(format) {
    copiedText = getText(format);
    if (format === "turns") setChildren(text, renderTurns(context, view));
    else if (format === "text") setChildren(text, renderItems(context, view));
    else setChildren(text, [h("pre", {}, userText(copiedText))]);
    for (const button of formats.querySelectorAll("button")) {
      button.setAttribute("aria-pressed", String(button.dataset.format === format));
    }
  }
  const formats = h(
    "div",
    { class: "formats", role: "group", "aria-label": "Form" },
    ...Object.entries(listForms(context)).map(([name, label]) =>
      h(
        "button",
        { "data-format": name, onclick: () => showFormat(name) },
        label,
        wasSent && name === (context.arguments ? "prompt" : "text") &&
          h("span", { role: "img", "aria-label": "as sent" }, " ✓"),
      )
    ),
  );
  showFormat(context.arguments ? "turns" : "text");
  const title = context.arguments ? "The prompt" : "The text";
  const onclick = () => copyToClipboard(copiedText, title);
  const copy = h("button", { class: "quiet copy", onclick }, icon("copy"), "Copy");
  return h("div", { class: "paper" }, h("div", { class: "tools" }, h("h2", {}, title), formats, copy), text);
}

/**
 * Return the label of each form. A prompt has no "Text": no model gets that.
 *
 * @param {Context} context
 */
function listForms(context) {
  if (context.arguments) return { turns: "Turns", prompt: "JSON", curl: "curl" };
  return { text: "Text", curl: "curl" };
}

/**
 * @param {Context} context
 * @param {View} view
 */
function renderItems(context, view) {
  if (!context.context) return [h("p", { class: "empty" }, "Nothing: no pinned fact, and no memory that matches.")];
  const sections = splitContextText(context);
  return sections?.map((section) => renderSection(context, section, view)) ?? [h("pre", {}, userText(context.context))];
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
