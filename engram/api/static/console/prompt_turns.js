// Renders what a model got role by role. All text is that of the request; the context's items only add the reasons.

import { renderPiece, renderSection } from "./context_pieces.js";
import { h, userText } from "./dom.js";
import { explainItem } from "./explanations.js";
import { formatCount } from "./format.js";
import { formatResult, readTurns } from "./prompt_formats.js";

/** @import { Context, Item, LookUpView } from "./answers.d.ts" */
/** @import { Piece, View } from "./context_pieces.js" */
/** @import { Block } from "./prompt_formats.js" */
/** @typedef {{ section: string, item: Item }} Source */
/** @typedef {{ context: Context, view: View, memories: Source[], messages: Item[], lookUps: LookUpView[] }} Sheet The lists have what is not shown yet. */

const MEMORY_BLOCK = /(<recalled_memory>\n(?:(?!<recalled_memory>)[^])*?\n<\/recalled_memory>)(?:\n\n)?/;

/** Only engram's own lines begin at the margin: the further lines of a text are indented by four spaces. */
const SECTION_START = /\n\n(?=[^\s-])/;
const ITEM_START = /\n(?=- | {2}\S)/;

/** In the result of a look-up: the reference of a message, or the dash of a passage. */
const FOUND_PREFIX = /^(#\d|- )/;

/** Without white space: a dash, perhaps with a date or an owner, or what ends with a speaker. */
const ITEM_PREFIX = /^-(\(in.+\))?$|[\]:]$/;

/** What engram puts before a message: the time, the mark of a gap, a date, and the role if it is not that of the turn. */
const MESSAGE_NOTES = /^(\[Time now: .*\s*)?(\[… messages left out …\]\s*)?(\[\d{4}-\d\d-\d\d\]\s*)?((tool|system): )?/;

const EXCERPT_LENGTH = 300;
const SKIPPED_MESSAGES_MAX = 20;
const NEARBY_TURNS = 4;

/**
 * @param {Context} context
 * @param {View} view
 */
export function renderTurns(context, view) {
  const sources = context.sections.flatMap(({ name, items }) => items.map((item) => ({ section: name, item })))
    .filter(({ item }) => item.excerpt);
  const sheet = {
    context,
    view,
    memories: sources.filter(({ section }) => section !== "conversation"),
    messages: sources.filter(({ section }) => section === "conversation").map(({ item }) => item),
    lookUps: [...context.look_ups ?? []],
  };
  const turns = readTurns(context).map(({ role, name, blocks }) =>
    h(
      "section",
      { class: "turn", "data-role": role },
      h("h3", { class: "role" }, userText(role), name && userText(name, "name")),
      h("div", {}, blocks.flatMap((block) => renderBlock(sheet, block))),
    )
  );
  return foldDistantTurns(turns);
}

/**
 * Fold the turns that are far from both ends and from the memory, which a long chat would push out of sight.
 *
 * @param {HTMLElement[]} turns
 */
function foldDistantTurns(turns) {
  const shown = [];
  let start = 0;
  for (const [end, turn] of turns.entries()) {
    if (end < turns.length - 1 && !turn.querySelector(".recalled")) continue;
    const run = turns.slice(start, end);
    if (run.length > 3 * NEARBY_TURNS) {
      const distant = run.slice(NEARBY_TURNS, -NEARBY_TURNS);
      const summary = h("summary", {}, `${formatCount(distant.length, "more turn")} in the prompt`);
      run.splice(NEARBY_TURNS, distant.length, h("details", { class: "more-turns" }, summary, distant));
    }
    shown.push(...run, turn);
    start = end + 1;
  }
  return shown;
}

/**
 * @param {Sheet} sheet
 * @param {Block} block
 * @returns {HTMLElement[]}
 */
function renderBlock(sheet, { label, text, isData, isResult }) {
  const heading = label ? [h("p", { class: "label" }, userText(label))] : [];
  if (isData) return [...heading, h("pre", {}, userText(text))];
  const position = isResult ? sheet.lookUps.findIndex(({ result }) => result === text) : -1;
  if (position >= 0) return [renderLookUp(sheet, sheet.lookUps.splice(position, 1)[0])];
  if (isResult) return renderMessages(sheet, text, formatResult);
  const parts = text.split(MEMORY_BLOCK).flatMap((part, position) => {
    // The text of a context has no tags of its own, so a block in it is one that somebody wrote into a message.
    const isMemory = position % 2 && !normalize(sheet.context.context).includes(normalize(part));
    return isMemory ? renderMemory(sheet, part) : renderMessages(sheet, part);
  });
  return [...heading, ...parts];
}

/**
 * @param {Sheet} sheet
 * @param {LookUpView} lookUp Its items are in the order of their lines.
 */
function renderLookUp({ context, view }, { result, items }) {
  const remaining = [...items];
  const lines = result.split(/\n(?=\S)/).map((text) => {
    const item = FOUND_PREFIX.test(text) && remaining.shift();
    if (!item) return renderPlainText(text);
    const piece = { section: item.file ? "files" : "conversation", item, text };
    const note = ["looked up", item.left_out_tokens && "shortened", item.masked && "masked"].filter(Boolean).join(", ");
    return renderPiece(context, piece, note, "The model's own search found this. The result is not stored.", view);
  });
  return h("div", { class: "recalled look-up" }, lines);
}

/**
 * @param {Sheet} sheet
 * @param {string} text
 */
function renderMemory(sheet, text) {
  const parts = text.split(/\n(?=<\/recalled_memory>$)/).flatMap((part) => part.split(SECTION_START)).map((part) => {
    const [heading, ...lines] = part.split(ITEM_START);
    // A masked line has no item if a later block shows it whole.
    const pieces = lines.map((line) => takeMemory(sheet, line) ?? renderPlainText(line));
    const name = pieces.find((piece) => "item" in piece)?.section;
    if (!name) return renderPlainText(part);
    return renderSection(sheet.context, { name, heading, pieces }, sheet.view);
  });
  return h("div", { class: "recalled" }, parts);
}

/**
 * @param {Sheet} sheet
 * @param {string} text An item with its prefix.
 * @returns {Piece | null}
 */
function takeMemory({ memories }, text) {
  const line = normalize(text);
  const position = memories.findIndex(({ item }) => {
    const excerpt = normalize(item.excerpt ?? "");
    if (item.file) return line.includes(normalize(item.file).slice(0, 20)) && line.includes(excerpt);
    if (!isWhole(item)) return line.includes(excerpt);
    return line.endsWith(excerpt) && ITEM_PREFIX.test(line.slice(0, line.length - excerpt.length));
  });
  return position < 0 ? null : { ...memories.splice(position, 1)[0], text };
}

/**
 * Render the messages that a text is joined from. What begins like none of the next ones gets no reason.
 *
 * @param {Sheet} sheet
 * @param {string} text
 * @param {(text: string) => string} format
 */
function renderMessages(sheet, text, format = String) {
  const elements = [];
  while (text) {
    const notes = text.match(MESSAGE_NOTES)?.[0] ?? "";
    const position = sheet.messages.slice(0, SKIPPED_MESSAGES_MAX).findIndex((item) => {
      const start = notes + item.excerpt;
      return `${text}\n`.startsWith(isWhole(item) ? `${start}\n` : start);
    });
    if (position < 0) return [...elements, renderPlainText(format(text))];
    const item = sheet.messages.splice(0, position + 1)[position];
    const end = isWhole(item) ? (notes + item.excerpt).length : text.length;
    const { short, full } = explainItem(sheet.context, "conversation", item, 0, sheet.messages.length + 1);
    const isOrdinary = item.index && !item.left_out_tokens && sheet.messages.length;
    const piece = { section: "conversation", item, text: format(text.slice(0, end)) };
    elements.push(renderPiece(sheet.context, piece, isOrdinary ? "" : short, full, sheet.view));
    text = text.slice(end).replace(/^\n+/, "");
  }
  return elements;
}

/** @param {string} text */
function renderPlainText(text) {
  return h("p", { class: "verbatim" }, userText(text, "text"));
}

/** @param {Item} item */
function isWhole({ excerpt }) {
  return [...excerpt ?? ""].length < EXCERPT_LENGTH;
}

/**
 * Undo what a block does to a text: it indents lines, and escapes its own tag.
 *
 * @param {string} text
 */
function normalize(text) {
  return text.replace(/[\s\p{Cc}]+/gu, "").replaceAll("&lt;", "<");
}
