// Renders the knowledge at a moment: pinned facts, and statements with their source quotes and previous values.

import { renderForgetButton } from "./actions.js";
import { renderTitle } from "./session_cache.js";
import { h, userText } from "./dom.js";
import { loadFact, loadStatement } from "./editables.js";
import { renderCorrectIcon } from "./memory_dialog.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { formatDate, formatStatement, truncate } from "./format.js";

/** @import { EdgeView, FoundFact } from "./answers.d.ts" */
/** @typedef {{ since: number, isCurrent: boolean, render: () => HTMLElement }} Row */

/**
 * Return what was known at a moment, the latest first.
 *
 * @param {string[]} owner The path of a user, or of a session.
 * @param {FoundFact[]} facts
 * @param {EdgeView[]} edges
 * @param {number} moment Infinity: now.
 * @returns {Row[]}
 */
export function buildKnowledgeRows(owner, facts, edges, moment) {
  const factRows = facts.map((fact) => ({
    since: Date.parse(fact.pinned_at),
    isCurrent: true,
    render: () => renderFactRow(owner, fact, moment === Infinity),
  })).filter((row) => row.since <= moment);
  /** @type {Map<string, EdgeView[]>} */
  const edgesByRelation = new Map();
  for (const edge of edges.filter((edge) => Date.parse(edge.valid_from) <= moment)) {
    const key = `${edge.from}\n${edge.relationship_type}`;
    edgesByRelation.get(key)?.push(edge) ?? edgesByRelation.set(key, [edge]);
  }
  const statementRows = [...edgesByRelation.values()].flatMap((edges) => buildStatementRows(owner, edges, moment));
  return [...factRows, ...statementRows].sort((a, b) => b.since - a.since);
}

/**
 * Return the rows for one subject and relation: the values valid at the moment, with the previous ones.
 *
 * @param {string[]} owner
 * @param {EdgeView[]} edges
 * @param {number} moment
 * @returns {Row[]}
 */
function buildStatementRows(owner, edges, moment) {
  const isNow = moment === Infinity;
  const endTime = (/** @type {EdgeView} */ edge) => edge.valid_to === null ? Infinity : Date.parse(edge.valid_to);
  const hasEnded = (/** @type {EdgeView} */ edge) =>
    isNow ? !edge.current && endTime(edge) < Date.now() + CLOCK_SKEW_MS : endTime(edge) <= moment;
  const ended = edges.filter(hasEnded).sort((a, b) => endTime(b) - endTime(a));
  const active = edges.filter((edge) => !hasEnded(edge));
  if (!active.length) {
    const [last, ...previous] = ended;
    return [{
      since: endTime(last),
      isCurrent: false,
      render: () => renderStatement(owner, last, previous, "until", isNow),
    }];
  }
  return active.map((edge, position) => {
    const isCurrent = edge.current || !isNow;
    const render = () => renderStatement(owner, edge, position ? [] : ended, isCurrent ? "since" : "from", isNow);
    return { since: Date.parse(edge.valid_from), isCurrent, render };
  });
}

/** How far the node's clock may be ahead of the browser's. */
const CLOCK_SKEW_MS = 60_000;

/**
 * @param {string[]} owner
 * @param {EdgeView} edge
 * @param {EdgeView[]} previous What was true before it, the latest first.
 * @param {"since" | "until" | "from"} tense Whether it is current, has ended, or has not begun.
 * @param {boolean} isNow
 */
function renderStatement(owner, edge, previous, tense, isNow) {
  const text = formatStatement(edge.from, edge.relationship_type, edge.to);
  const paths = edge.sources.flatMap(({ statement_id: id }) => id ? [[...owner, "knowledge", "statements", id]] : []);
  return h(
    "li",
    { class: tense === "since" ? null : "gone" },
    icon(tense === "until" ? "gone" : "fact"),
    h("p", {}, userText(text)),
    h(
      "small",
      {},
      `${tense === "from" ? "not before" : tense} ${
        formatDate(tense === "until" ? edge.valid_to ?? "" : edge.valid_from)
      }`,
      renderSourceQuote(edge),
      { client: "", rules: ". Found by rules, not told to the model", model: ". From a note in the profile" }[edge.by],
    ),
    previous.length
      ? h(
        "details",
        { class: "before" },
        h("summary", {}, "before: ", userText(previous[0].to), `, until ${formatDate(previous[0].valid_to ?? "")}`),
        h("ul", {}, ...previous.map(renderPreviousValue)),
      )
      : "",
    isNow && paths.length ? renderCorrectIcon(text, () => loadStatement(owner, paths[0].at(-1) ?? "")) : "",
    isNow && paths.length ? renderForgetButton(paths, text) : "",
  );
}

/** @param {EdgeView} edge */
function renderPreviousValue(edge) {
  const span = ` ${formatDate(edge.valid_from)} to ${formatDate(edge.valid_to ?? "")}`;
  return h("li", {}, userText(edge.to), h("small", {}, span, renderSourceQuote(edge)));
}

/** @param {EdgeView} edge */
function renderSourceQuote({ sources }) {
  const source = sources.find((candidate) => candidate.quote && candidate.session_id);
  return source ? renderQuoteLink(source) : "";
}

/**
 * Return the source quote of a statement or a note, as a link to its message.
 *
 * @param {{ session_id: string | null, message_id: string | null, quote: string }} source
 */
export function renderQuoteLink(source) {
  const href = linkTo(["sessions", source.session_id ?? ""], { m: source.message_id });
  return [", from ", h("a", { href }, "“", userText(truncate(source.quote, 140)), "”")];
}

/**
 * @param {string[]} owner
 * @param {FoundFact} fact
 * @param {boolean} isNow
 */
function renderFactRow(owner, { id, fact, session_id: session, pinned_at: at, index, project }, isNow) {
  const path = session ? ["sessions", session] : owner;
  const source = session
    ? [", pinned in ", h("a", { href: linkTo(path, { at: index }) }, "“", renderTitle(session), "”")]
    : "";
  return h(
    "li",
    {},
    icon("fact"),
    h("p", {}, userText(fact)),
    h("small", {}, `since ${formatDate(at)}`, source, project && [", in the project ", userText(project)]),
    isNow ? renderCorrectIcon(fact, () => loadFact(path, id, index)) : "",
    isNow ? renderForgetButton([[...path, "core-memory", id]], fact, { project: session ? null : project }) : "",
  );
}
