// What is known at a moment: facts that were kept, and statements with their words and with what was true before.

import { forgetAt } from "./acts.js";
import { titleOf } from "./directory.js";
import { h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { date, sentence, short } from "./words.js";

/** @import { EdgeView, FoundFact } from "./answers.d.ts" */
/** @typedef {{ since: number, holds: boolean, draw: () => HTMLElement }} Row */

/**
 * Return what was known at a moment, the latest first.
 *
 * @param {string[]} owner The path of a user, or of a conversation.
 * @param {FoundFact[]} facts
 * @param {EdgeView[]} edges
 * @param {number} moment Infinity: now.
 * @returns {Row[]}
 */
export function knownOf(owner, facts, edges, moment) {
  const kept = facts.map((fact) => ({
    since: Date.parse(fact.pinned_at),
    holds: true,
    draw: () => factRow(owner, fact, moment === Infinity),
  })).filter((row) => row.since <= moment);
  /** @type {Map<string, EdgeView[]>} */
  const subjects = new Map();
  for (const edge of edges.filter((each) => Date.parse(each.valid_from) <= moment)) {
    const key = `${edge.from}\n${edge.relationship_type}`;
    subjects.get(key)?.push(edge) ?? subjects.set(key, [edge]);
  }
  const stated = [...subjects.values()].flatMap((all) => statedRows(owner, all, moment));
  return [...kept, ...stated].sort((one, other) => other.since - one.since);
}

/**
 * Return the rows of one subject and relation: what held at the moment, with what had held before.
 *
 * @param {string[]} owner
 * @param {EdgeView[]} all
 * @param {number} moment
 * @returns {Row[]}
 */
function statedRows(owner, all, moment) {
  const isNow = moment === Infinity;
  const end = (/** @type {EdgeView} */ each) => each.valid_to === null ? Infinity : Date.parse(each.valid_to);
  const isOver = (/** @type {EdgeView} */ each) =>
    isNow ? !each.current && end(each) < Date.now() + CLOCKS_MS : end(each) <= moment;
  const over = all.filter(isOver).sort((one, other) => end(other) - end(one));
  const held = all.filter((each) => !isOver(each));
  if (!held.length) {
    const [last, ...before] = over;
    return [{ since: end(last), holds: false, draw: () => statement(owner, last, before, "until", isNow) }];
  }
  return held.map((edge, place) => {
    const holds = edge.current || !isNow;
    const draw = () => statement(owner, edge, place ? [] : over, holds ? "since" : "from", isNow);
    return { since: Date.parse(edge.valid_from), holds, draw };
  });
}

/** How far the node's clock may be ahead of the browser's. */
const CLOCKS_MS = 60_000;

/**
 * @param {string[]} owner
 * @param {EdgeView} edge
 * @param {EdgeView[]} before What was true before it, the latest first.
 * @param {"since" | "until" | "from"} when It holds, is over, or is still to come.
 * @param {boolean} isNow
 */
function statement(owner, edge, before, when, isNow) {
  const words = sentence(edge.from, edge.relationship_type, edge.to);
  const paths = edge.sources.flatMap(({ statement_id: id }) => id ? [[...owner, "knowledge", "statements", id]] : []);
  return h(
    "li",
    { class: when === "since" ? null : "gone" },
    icon(when === "until" ? "gone" : "fact"),
    h("p", {}, said(words)),
    h(
      "small",
      {},
      `${when === "from" ? "not before" : when} ${date(when === "until" ? edge.valid_to ?? "" : edge.valid_from)}`,
      quoted(edge),
      edge.by === "rules" ? ". Found by rules, not told to the model" : "",
    ),
    before.length
      ? h(
        "details",
        { class: "before" },
        h("summary", {}, "before: ", said(before[0].to), `, until ${date(before[0].valid_to ?? "")}`),
        h("ul", {}, ...before.map(formerRow)),
      )
      : "",
    isNow && paths.length ? forgetAt(paths, words) : "",
  );
}

/** @param {EdgeView} edge */
function formerRow(edge) {
  const span = ` ${date(edge.valid_from)} to ${date(edge.valid_to ?? "")}`;
  return h("li", {}, said(edge.to), h("small", {}, span, quoted(edge)));
}

/**
 * Return the words that say it, as a link to their message.
 *
 * @param {EdgeView} edge
 */
function quoted({ sources }) {
  const source = sources.find((each) => each.quote && each.session_id);
  if (!source) return "";
  const href = to(["sessions", source.session_id ?? ""], { m: source.message_id });
  return [", from ", h("a", { href }, "“", said(short(source.quote, 140)), "”")];
}

/**
 * @param {string[]} owner
 * @param {FoundFact} fact
 * @param {boolean} isNow
 */
function factRow(owner, { id, fact, session_id: session, pinned_at: at, index }, isNow) {
  const path = session ? ["sessions", session] : owner;
  const source = session ? [", kept in ", h("a", { href: to(path, { at: index }) }, "“", titleOf(session), "”")] : "";
  return h(
    "li",
    {},
    icon("fact"),
    h("p", {}, said(fact)),
    h("small", {}, `since ${date(at)}`, source),
    isNow ? forgetAt([[...path, "core-memory", id]], fact) : "",
  );
}
