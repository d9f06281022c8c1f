// Renders the Markdown that chat models write. The input is untrusted: it only ever becomes text nodes and a fixed set of
// elements, and images are shown as links. A library was rejected because those return HTML strings, which the page's
// Content-Security-Policy forbids.

import { h } from "./dom.js";

/** @import { Child } from "./dom.js" */
/** @typedef {{ element: HTMLElement, end: number }} Block `end` is the index of the first line after it. */

/** A longer text is shown as it is: it could become more elements than a page should have. */
const CHARACTERS_MAX = 50_000;

/** Each level of nested lists and quotes reads its lines again, so this bound keeps the time linear. */
const DEPTH_MAX = 6;

/** Each alternative stops at the next opener of its own kind, so no character is scanned more than a few times. */
const INLINE = new RegExp(
  [
    /\\(?<escaped>[*_`~[\]|#>])/,
    /`(?<code>[^`\n]+)`/,
    /!?\[(?<label>[^[\]\n]*)\]\((?<url>(?:[^\s()]|\([^\s()]*\))+)\)/,
    /(?<address>\bhttps?:\/\/(?:[^\s<>()*`"]|\([^\s<>()]*\))*(?:[\p{L}\p{N}/=]|\([^\s<>()]*\)))/u,
    /\*\*(?<strong>\*?[^\s*](?:[^*\n]|\*(?!\*))*\*?)\*\*/,
    /~~(?<del>[^\s~][^~\n]*)~~/,
    /(?<![\p{L}\p{N}*])\*(?<em>[^\s*][^*\n]*)(?<!\s)\*(?![\p{L}\p{N}*])/u,
    /(?<![\p{L}\p{N}_])_(?<underscored>[^\s_][^_\n]*)(?<!\s)_(?![\p{L}\p{N}_])/u,
  ].map((pattern) => pattern.source).join("|"),
  "gu",
);

const FENCE = /^ {0,3}(`{3,}|~{3,})(?![`~])[^`]*$/;
const HEADING = /^#{1,6} /;
const RULE = /^(?:-{3,}|\*{3,}|_{3,})$/;
const QUOTE = /^> ?/;
const LIST_MARKER = /^ {0,3}(?:[-*+]|(\d{1,9})[.)]) /;

/** @param {string} text */
export function renderMarkdown(text) {
  const blocks = text.length > CHARACTERS_MAX ? [h("p", { dir: "auto" }, text)] : renderBlocks(text.split(/\r?\n/), 0);
  return h("div", { class: "text markdown" }, blocks);
}

/**
 * @param {string[]} lines
 * @param {number} depth
 */
function renderBlocks(lines, depth) {
  /** @type {HTMLElement[]} */
  const elements = [];
  /** @type {string[]} */
  let paragraph = [];
  function endParagraph() {
    if (paragraph.length) elements.push(h("p", { dir: "auto" }, renderInline(paragraph.join("\n"))));
    paragraph = [];
  }
  for (let start = 0; start < lines.length;) {
    const block = depth < DEPTH_MAX ? parseBlock(lines, start, depth) : null;
    block || !lines[start].trim() ? endParagraph() : paragraph.push(lines[start]);
    if (block) elements.push(block.element);
    start = block?.end ?? start + 1;
  }
  endParagraph();
  return elements;
}

/**
 * Return the block that begins at a line; null for a line of a paragraph.
 *
 * @param {string[]} lines
 * @param {number} start
 * @param {number} depth
 * @returns {Block | null}
 */
function parseBlock(lines, start, depth) {
  const line = lines[start];
  const fence = FENCE.exec(line)?.[1];
  if (fence) {
    const end = findEnd(lines, start + 1, (next) => !next.trimStart().startsWith(fence));
    return { element: h("pre", { dir: "ltr" }, lines.slice(start + 1, end).join("\n")), end: end + 1 };
  }
  if (HEADING.test(line)) { // not a heading element: a message must not change the outline of the page
    return {
      element: h("p", { dir: "auto" }, h("strong", {}, renderInline(line.replace(HEADING, "")))),
      end: start + 1,
    };
  }
  if (RULE.test(line)) return { element: h("hr"), end: start + 1 };
  if (QUOTE.test(line)) {
    const end = findEnd(lines, start, (next) => QUOTE.test(next));
    const quoted = lines.slice(start, end).map((next) => next.replace(QUOTE, ""));
    return { element: h("blockquote", {}, renderBlocks(quoted, depth + 1)), end };
  }
  if (LIST_MARKER.test(line)) return parseList(lines, start, depth);
  const isTable = line.includes("|") && isTableRule(lines[start + 1] ?? "");
  return isTable ? parseTable(lines, start) : null;
}

/**
 * Return the index of the first line from `start` on that does not belong to a block.
 *
 * @param {string[]} lines
 * @param {number} start
 * @param {(line: string) => boolean} belongs
 */
function findEnd(lines, start, belongs) {
  let end = start;
  while (end < lines.length && belongs(lines[end])) end++;
  return end;
}

/**
 * @param {string[]} lines
 * @param {number} start
 * @param {number} depth
 * @returns {Block}
 */
function parseList(lines, start, depth) {
  const isNumbered = Boolean(LIST_MARKER.exec(lines[start])?.[1]);
  const list = h(isNumbered ? "ol" : "ul");
  let end = start;
  for (let marker; (marker = LIST_MARKER.exec(lines[end] ?? "")) && Boolean(marker[1]) === isNumbered;) {
    const [first, width, indent] = [end, marker[0].length, " ".repeat(marker[0].search(/\S/) + 2)];
    end = findEnd(lines, first + 1, (line) => line.startsWith(indent) || !line.trim());
    const rest = lines.slice(first + 1, end).map((line) => line.slice(Math.min(width, Math.max(0, line.search(/\S/)))));
    // Each item keeps its own number: a memory must show what was written.
    list.append(h("li", { value: marker[1] }, renderBlocks([lines[first].slice(width), ...rest], depth + 1)));
  }
  return { element: list, end };
}

/** @param {string} line */
function isTableRule(line) {
  return /^[-|: ]+$/.test(line) && line.includes("|") && line.includes("-");
}

/**
 * @param {string[]} lines
 * @param {number} start
 * @returns {Block}
 */
function parseTable(lines, start) {
  const end = findEnd(lines, start + 2, (line) => line.includes("|"));
  const renderRow = (/** @type {string} */ line, /** @type {boolean} */ isHeader) => {
    const cells = line.trim().replace(/^\||\|$/g, "").split(/(?<!\\)\|/).map((cell) => cell.trim());
    return h("tr", {}, cells.map((cell) => h(isHeader && cell ? "th" : "td", { dir: "auto" }, renderInline(cell))));
  };
  const rows = lines.slice(start + 2, end).map((line) => renderRow(line, false));
  const table = h("table", {}, renderRow(lines[start], true), rows);
  return { element: h("div", { class: "table", tabindex: 0 }, table), end };
}

/**
 * @param {string} text
 * @param {number} [depth]
 * @returns {Child[]}
 */
function renderInline(text, depth = 0) {
  if (depth >= DEPTH_MAX) return [text];
  /** @type {Child[]} */
  const children = [];
  let end = 0;
  for (const match of text.matchAll(INLINE)) {
    children.push(text.slice(end, match.index), renderSpan(match[0], match.groups ?? {}, depth + 1));
    end = match.index + match[0].length;
  }
  return [...children, text.slice(end)].filter(Boolean);
}

/**
 * @param {string} source
 * @param {Record<string, string | undefined>} groups
 * @param {number} depth
 */
function renderSpan(source, { escaped, code, label, url, address, strong, del, em, underscored }, depth) {
  if (escaped) return escaped;
  if (code) return h("code", {}, code);
  const href = url ?? address;
  if (!href) {
    return h(strong ? "strong" : del ? "del" : "em", {}, renderInline(strong ?? del ?? em ?? underscored ?? "", depth));
  }
  if (!/^(https?:\/\/|mailto:)/i.test(href)) return source;
  return h("a", { href, title: href, target: "_blank", rel: "noopener noreferrer" }, label?.trim() || href);
}
