// What is known at a moment of a conversation, and how much of it the model gets.

import { forgetAt, pin } from "./acts.js";
import { ask } from "./api.js";
import { fill, h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { knownOf } from "./statements.js";
import { counted, date, day, minute, number, SECTIONS } from "./words.js";

/** @import { Context, Item, KnowledgeView, MessageView, SessionView, SummaryList } from "./answers.d.ts" */

/**
 * @param {SessionView} view
 * @param {MessageView | undefined} message The moment; without one, now.
 * @param {AbortSignal} signal
 */
export async function knownAt(view, message, signal) {
  const id = view.session_id;
  const parameters = { as_of: message?.index, scope: view.user_id ? "user" : null, explain: true };
  const context = /** @type {Context} */ (await ask(["sessions", id, "context"], { parameters, signal }));
  const facts = context.sections.filter(({ name }) => name === "core" || name === "knowledge")
    .flatMap(({ name, items }) => items.map((item) => ({ ...item, isStated: name === "knowledge" })))
    .sort((one, other) => other.index - one.index);
  return [
    h("h2", {}, message ? `Known on ${moment(message.timestamp)}` : "Known now"),
    facts.length
      ? h("ul", { class: "known" }, ...facts.map((fact) => factRow(view, fact, !message)))
      : h("p", { class: "empty" }, message ? "No fact yet." : "No fact yet. An agent keeps one, or you do:"),
    message ? "" : pin(["sessions", id]),
    folded("Statements of this conversation", "statements", () => statements(id, message)),
    view.counts.summaries ? folded("Summaries of older messages", "", () => summaries(id, message)) : "",
    h("h2", {}, message ? "The model got" : "The model gets"),
    h("p", { class: "figure" }, h("b", {}, number(context.tokens)), ` of ${number(context.max_tokens)} tokens`),
    composition(context),
    h("a", { class: "button", href: to(["sessions", id, "context"], { at: message?.index }) }, "Read the text"),
  ];
}

/** @param {string} time */
export function moment(time) {
  return `${day(time)}, ${minute(time)}`;
}

/**
 * @param {SessionView} view
 * @param {Item & { isStated: boolean }} fact Without a session it is the user's.
 * @param {boolean} isNow
 */
function factRow(view, { id, session_id: session, excerpt, index, timestamp, isStated }, isNow) {
  const isOwn = session === view.session_id;
  const owner = session ? ["sessions", session] : ["users", view.user_id ?? ""];
  const since = date(timestamp);
  const source = isOwn
    ? `learned here, ${since}`
    : session
    ? h("a", { href: to(owner, { at: index }) }, `${since}, in another conversation`)
    : h("a", { href: to(owner) }, `since ${since}, known of `, said(view.user_id));
  const plain = (excerpt ?? "").replace(/ \(since [\d-]+\)$/, ""); // the date stands below it
  const words = isStated ? plain.charAt(0).toUpperCase() + plain.slice(1) : excerpt ?? "";
  return h(
    "li",
    { class: isOwn ? "own" : null },
    icon("fact"),
    h("span", {}, said(words), h("small", {}, source)),
    isNow && !isStated ? forgetAt([[...owner, "core-memory", id]], words) : "",
  );
}

/**
 * Return a list that is loaded when it is opened: for a long conversation the node has to read much.
 *
 * @param {string} title
 * @param {string} kind
 * @param {() => Promise<HTMLElement[]>} load
 */
function folded(title, kind, load) {
  const list = h("ul", { class: kind });
  const ontoggle = async () => {
    if (!list.childElementCount) fill(list, await load().catch((error) => [h("li", {}, error.message)]));
  };
  return h("details", { class: "summaries", ontoggle }, h("summary", {}, title), list);
}

/**
 * @param {string} id
 * @param {MessageView | undefined} message
 */
async function statements(id, message) {
  const parameters = { as_of: message?.index, history: true };
  const { edges } = /** @type {KnowledgeView} */ (await ask(["sessions", id, "knowledge"], { parameters }));
  const rows = knownOf(["sessions", id], [], edges, message ? Date.now() : Infinity).slice(0, 200);
  return rows.length ? rows.map((row) => row.draw()) : [h("li", { class: "empty" }, "Nothing is stated.")];
}

/**
 * @param {string} id
 * @param {MessageView | undefined} message
 */
async function summaries(id, message) {
  const parameters = { as_of: message?.index, order: "desc", limit: 20 };
  const page = /** @type {SummaryList} */ (await ask(["sessions", id, "summaries"], { parameters }));
  return page.summaries.map(({ consumed_count: count, first_timestamp: first, last_timestamp: last, text }) =>
    h("li", {}, h("small", {}, `${counted(count, "message")}, ${date(first)} to ${date(last)}`), said(text, "text"))
  );
}

/**
 * Return a bar of the parts of a context, and what they are.
 *
 * @param {Context} context
 * @param {number} [scale] The tokens of a whole line, where two bars are compared.
 */
export function composition(context, scale) {
  const parts = context.sections.filter((part) => part.tokens);
  const whole = parts.reduce((sum, part) => sum + part.tokens, 0);
  const piece = (/** @type {string} */ name, /** @type {number} */ share) => {
    const made = h("i", { class: `part ${name}` });
    made.style.flexGrow = String(share);
    return made;
  };
  return h(
    "div",
    { class: "composition" },
    h(
      "div",
      { class: "stack", "aria-hidden": "true" },
      ...parts.map((part) => piece(part.name, part.tokens / whole)),
      scale && whole < scale ? piece("room", (scale - whole) / whole) : "",
    ),
    h(
      "ul",
      {},
      ...parts.map((part) =>
        h("li", {}, h("i", { class: `part ${part.name}` }), SECTIONS[part.name], " ", h("b", {}, number(part.tokens)))
      ),
    ),
  );
}
