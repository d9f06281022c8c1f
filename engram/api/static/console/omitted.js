// The items that a context omitted, grouped by reason.

import { h, renderCount, userText } from "./dom.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { formatCount, formatDate } from "./format.js";

/** @import { CandidateExplained, Context } from "./answers.d.ts" */
/** @typedef {Partial<Omit<CandidateExplained, "outcome" | "index" | "excerpt">> & { index?: number | null, excerpt?: string | null, outcome: string, tokens: number }} OmittedItem */

/** @type {Record<string, string>} */
const REASON_LABELS = {
  budget: "No room in the budget",
  top_k: "Others match better",
  unrelated: "Nothing to do with the question",
  threshold: "Not similar enough",
  repeats: "Said already by an item that is there",
  duplicate: "Said already by an item that is there",
  unpaired: "A call of a tool without its result",
  other_prompt: "The system prompt of another conversation",
  private: "Private, or off the record",
  withheld: "Outdated, or held back by another rule",
};

const ROWS_MAX = 50;

/**
 * @param {Context} context
 * @returns {OmittedItem[]}
 */
export function listOmitted({ sections, explain, omitted, look_ups: lookUps }) {
  const items = [...sections, ...lookUps ?? []].flatMap((section) => section.items);
  const includedIds = new Set(items.flatMap((item) => [item.id, `${item.session_id}\n${item.id}`])); // conversations can have the same ids
  const candidates = (explain?.candidates ?? [])
    .filter((candidate) => !["memory", "conversation", "asked"].includes(candidate.outcome))
    .filter((candidate) => !includedIds.has(`${candidate.session_id}\n${candidate.id}`));
  const candidateIds = new Set(candidates.map((candidate) => candidate.id));
  const rest = omitted.filter((item) =>
    !candidateIds.has(item.id) && !includedIds.has(item.id) && item.reason !== "duplicate"
  );
  return [...candidates, ...rest.map(({ reason, ...item }) => ({ ...item, outcome: reason }))];
}

/** @param {Context} context */
export function renderOmitted(context) {
  const omitted = listOmitted(context);
  if (!omitted.length) return h("p", { class: "none" }, icon("check"), "Nothing was left out.");
  /** @type {Map<string, OmittedItem[]>} */
  const itemsByReason = new Map();
  for (const item of omitted) itemsByReason.set(item.outcome, [...(itemsByReason.get(item.outcome) ?? []), item]);
  return h(
    "div",
    { class: "left-out" },
    h("h2", {}, "Left out, and why ", renderCount(omitted.length)),
    ...[...itemsByReason].map(([reason, items], position) =>
      renderReasonGroup(reason, items, position === 0 || reason === "budget")
    ),
  );
}

/**
 * @param {string} reason
 * @param {OmittedItem[]} items
 * @param {boolean} isOpen
 */
function renderReasonGroup(reason, items, isOpen) {
  const remainingText = reason === "budget" && items[0].tokens_left !== undefined
    ? `, which had ${formatCount(items[0].tokens_left, "token")} left`
    : "";
  return h(
    "details",
    { open: isOpen },
    h(
      "summary",
      {},
      (REASON_LABELS[reason] ?? reason) + remainingText,
      h("span", { class: "count" }, `· ${formatCount(items.length, "item")}`),
    ),
    h("ul", {}, ...items.slice(0, ROWS_MAX).map(renderOmittedRow)),
  );
}

/** @param {OmittedItem} item */
function renderOmittedRow({ id, session_id: session, index, excerpt, role, name, timestamp: at, outcome, tokens }) {
  const content = [name ? userText(name) : role, (name || role) && ": ", userText(excerpt)];
  const details = [outcome === "budget" ? formatCount(tokens, "token") : "", at ? formatDate(at) : ""].filter(Boolean);
  return h(
    "li",
    {},
    session
      ? h("a", { class: "text", href: linkTo(["sessions", session], { m: id, at: index }) }, ...content)
      : h("span", { class: "text" }, ...content),
    h("small", {}, details.join(", ")),
  );
}
