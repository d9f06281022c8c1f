// What a context left out, by its reason, without what it shows.

import { h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { counted, date, number } from "./words.js";

/** @import { Context } from "./answers.d.ts" */
/** @typedef {{ id: string, session?: string, index?: number | null, text?: string | null, role?: string | null, at?: string | null, reason: string, tokens: number, left?: number }} Missing */

/** @type {Record<string, string>} */
const REASONS = {
  budget: "No room in the budget",
  top_k: "Others fit better",
  unrelated: "Nothing to do with the question",
  threshold: "Not alike enough",
  repeats: "Said already by a piece that is there",
  duplicate: "Said already by a piece that is there",
  unpaired: "A call of a tool without its result",
};

const ROWS_MAX = 50;

/**
 * @param {Context} found
 * @returns {Missing[]}
 */
export function missing({ sections, explain, omitted }) {
  const items = sections.flatMap((part) => part.items);
  const shown = new Set(items.flatMap((item) => [item.id, `${item.session_id}\n${item.id}`])); // conversations can have the same ids
  const candidates = (explain?.candidates ?? [])
    .filter((each) => !["memory", "conversation", "asked"].includes(each.outcome))
    .filter((each) => !shown.has(`${each.session_id}\n${each.id}`))
    .map((
      {
        id,
        session_id: session,
        index,
        excerpt: text,
        role,
        timestamp: at,
        outcome: reason,
        tokens,
        tokens_left: left,
      },
    ) => ({
      id,
      session,
      index,
      text,
      role,
      at,
      reason,
      tokens,
      left,
    }));
  const told = new Set(candidates.map((each) => each.id));
  const rest = omitted.filter((each) => !told.has(each.id) && !shown.has(each.id) && each.reason !== "duplicate");
  return [...candidates, ...rest.map(({ excerpt: text, ...each }) => ({ ...each, text }))];
}

/** @param {Context} found */
export function leftOut(found) {
  const all = missing(found);
  if (!all.length) return h("p", { class: "none" }, icon("check"), "Nothing was left out.");
  /** @type {Map<string, Missing[]>} */
  const reasons = new Map();
  for (const each of all) reasons.set(each.reason, [...(reasons.get(each.reason) ?? []), each]);
  return h(
    "div",
    { class: "left-out" },
    h("h2", {}, "Left out, and why ", h("span", { class: "count" }, number(all.length))),
    ...[...reasons].map(([reason, some], place) => group(reason, some, place === 0 || reason === "budget")),
  );
}

/**
 * @param {string} reason
 * @param {Missing[]} some
 * @param {boolean} isOpen
 */
function group(reason, some, isOpen) {
  const room = reason === "budget" && some[0].left !== undefined
    ? `, which had ${counted(some[0].left, "token")} left`
    : "";
  return h(
    "details",
    { open: isOpen },
    h(
      "summary",
      {},
      (REASONS[reason] ?? reason) + room,
      h("span", { class: "count" }, `· ${counted(some.length, "piece")}`),
    ),
    h("ul", {}, ...some.slice(0, ROWS_MAX).map(row)),
  );
}

/** @param {Missing} each */
function row({ id, session, index, text, role, at, reason, tokens }) {
  const words = [role ? `${role}: ` : "", said(text)];
  const facts = [reason === "budget" ? counted(tokens, "token") : "", at ? date(at) : ""].filter(Boolean);
  return h(
    "li",
    {},
    session
      ? h("a", { class: "text", href: to(["sessions", session], { m: id, at: index }) }, ...words)
      : h("span", { class: "text" }, ...words),
    h("small", {}, facts.join(", ")),
  );
}
