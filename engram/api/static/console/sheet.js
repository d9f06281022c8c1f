// The text that the model gets, piece by piece; beside each a few words on why it is there.

import { address, ask } from "./api.js";
import { copy, fill, h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { candidateOf, scores, why } from "./reasons.js";
import { counted, date, minute } from "./words.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @import { Parameters } from "./api.js" */
/** @typedef {{ section: string, item: Item, text: string }} Piece */
/** @typedef {{ name: string, heading: string, pieces: Piece[] }} Section */

const BEGINNING = 120;

/**
 * Cut a text into its pieces, in order; null where one is not found. Each is found by how it begins.
 *
 * @param {Context} found
 * @returns {Section[] | null}
 */
export function cut({ context: text, sections }) {
  /** @type {{ section: string, item: Item, start: number, heading: string }[]} */
  const starts = [];
  let from = 0;
  for (const part of sections) {
    for (const [place, item] of part.items.entries()) {
      const beginning = (item.excerpt ?? "").split("\n")[0].slice(0, BEGINNING);
      const at = text.indexOf(beginning, from);
      if (at < 0) return null;
      const start = Math.max(text.lastIndexOf("\n", at) + 1, from);
      const heading = place ? "" : text.slice(text.lastIndexOf("\n\n", start - 1) + 1, start).trim();
      starts.push({ section: part.name, item, start, heading });
      from = at + beginning.length;
    }
  }
  return sections.filter((part) => part.items.length).map(({ name }) => {
    const own = starts.filter((each) => each.section === name);
    const pieces = own.map(({ item, start }) => {
      const next = starts.find((each) => each.start > start);
      const isOwn = next?.section === name;
      const end = next ? (isOwn ? next.start : text.lastIndexOf("\n\n", next.start)) : text.length;
      return { section: name, item, text: text.slice(start, end).replace(/(?<!\n)\n+$/, "") };
    });
    return { name, heading: own[0].heading, pieces };
  });
}

/**
 * @param {Context} found
 * @param {string[]} path Of the API.
 * @param {Parameters} parameters
 */
export function sheet(found, path, parameters) {
  const text = h("div", { class: "sheet", role: "group", "aria-label": "The text that the model gets" });
  const parts = cut(found);
  let shown = found.context;
  function asText() {
    shown = found.context;
    if (!shown) return fill(text, [h("p", { class: "empty" }, "Nothing: no fact, and no memory that fits.")]);
    fill(text, parts ? parts.map((part) => sectionOf(found, part)) : [h("pre", {}, said(shown))]);
  }
  /** @param {string} format */
  async function as(format) {
    if (format === "text") asText();
    else {
      shown = format === "curl"
        ? `curl '${address(path, parameters).replaceAll("'", "%27")}'`
        : forModel(/** @type {Context} */ (await ask(path, { parameters: { ...parameters, format } })));
      fill(text, [h("pre", {}, said(shown))]);
    }
    for (const button of formats.querySelectorAll("button")) {
      button.setAttribute("aria-pressed", String(button.dataset.format === format));
    }
  }
  const formats = h(
    "div",
    { class: "formats", role: "group", "aria-label": "Form" },
    ...[["text", "Text"], ["openai", "OpenAI"], ["anthropic", "Anthropic"], ["curl", "curl"]].map(([name, told]) =>
      h("button", { "data-format": name, "aria-pressed": String(name === "text"), onclick: () => as(name) }, told)
    ),
  );
  asText();
  return h(
    "div",
    { class: "paper" },
    h(
      "div",
      { class: "tools" },
      h("h2", {}, "The text"),
      formats,
      h("button", { class: "quiet copy", onclick: () => copy(shown, "The text") }, icon("copy"), "Copy"),
    ),
    text,
  );
}

/** @param {Context} context */
function forModel({ system, messages }) {
  return JSON.stringify(system ? { system, messages } : messages, null, 2);
}

/**
 * @param {Context} found
 * @param {Section} part
 */
function sectionOf(found, { name, heading, pieces }) {
  let last = "";
  return h(
    "section",
    { class: `part ${name}` },
    h("h3", {}, heading),
    ...pieces.map((piece, at) => {
      const { short, whole } = why(found, name, piece.item, at, pieces.length);
      const isSame = short === last; // a reason that several in a row have stands once
      last = short;
      return pieceOf(found, piece, isSame ? "" : short, whole);
    }),
  );
}

/**
 * @param {Context} found
 * @param {Piece} piece
 * @param {string} short
 * @param {string} whole
 */
function pieceOf(found, { section, item, text }, short, whole) {
  const isMessage = section === "memories" || section === "conversation";
  const word = `${isMessage ? "said" : "kept"} on ${date(item.timestamp)}, ${minute(item.timestamp)}`;
  const candidate = section === "memories" ? candidateOf(found, item) : undefined;
  const source = to(["sessions", item.session_id], { m: isMessage ? item.id : null, at: item.index });
  return h(
    "details",
    { class: "piece", name: "piece" },
    h("summary", {}, said(text, "text"), h("span", { class: "note" }, short)),
    h(
      "div",
      { class: "reason" },
      h("p", {}, whole),
      candidate?.reason === "match" ? scores(candidate.search) : "",
      h(
        "p",
        { class: "sub" },
        counted(item.tokens, "token"),
        section === "today" ? "" : [" · ", item.session_id ? h("a", { href: source }, word) : word],
      ),
    ),
  );
}
