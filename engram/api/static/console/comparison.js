// Compares two contexts in one list: common items are collapsed, and the others are marked.

import { h, userText } from "./dom.js";
import { isGuess } from "./explanations.js";
import { renderPlace } from "./files.js";
import { renderTokenBreakdown } from "./knowledge_panel.js";
import { createFieldFactory, linkWithChanges, renderCollapsibleForm } from "./router.js";
import { formatCount, formatDate, formatDateTime, formatNumber, SECTION_LABELS } from "./format.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @import { Route } from "./router.js" */
/** @typedef {"minus" | "plus" | "both"} Side */

/** @type {Record<Side, string>} */
const SIGNS = { minus: "−", plus: "+", both: "" };

/** @param {Item} item */
function itemKey(item) {
  return `${item.file ? item.index : item.session_id} ${item.id}`; // passages of other versions and owners have the same ids
}

/**
 * @param {Route} route
 * @param {Context} context
 * @param {Context} otherContext
 * @param {string[]} otherParameters The query parameters that describe the other context.
 */
export function renderComparison(route, context, otherContext, otherParameters) {
  const [ownKeys, otherKeys] = [context, otherContext].map((side) =>
    new Set(side.sections.flatMap((section) => section.items.map(itemKey)))
  );
  const removedCount = [...ownKeys].filter((key) => !otherKeys.has(key)).length;
  const addedCount = [...otherKeys].filter((key) => !ownKeys.has(key)).length;
  const description = otherParameters.map((name) => describeSetting(name, route.query.get(name) ?? "")).join(", ");
  const scale = Math.max(context.tokens, otherContext.tokens);
  const endLink = linkWithChanges(route, Object.fromEntries(otherParameters.map((name) => [name, null])));
  const field = createFieldFactory(route.query);
  const verdict = [
    `${formatCount(ownKeys.size - removedCount, "item")} in both. `,
    removedCount ? h("span", { class: "minus" }, `− ${formatNumber(removedCount)} only as asked`) : "",
    addedCount ? h("span", { class: "plus" }, `+ ${formatNumber(addedCount)} only ${description}`) : "",
  ];
  return h(
    "div",
    { class: "compared" },
    h(
      "div",
      { class: "sides" },
      renderSide("As asked", context, scale),
      renderSide(description.charAt(0).toUpperCase() + description.slice(1), otherContext, scale),
    ),
    h(
      "p",
      { class: "verdict" },
      removedCount || addedCount ? verdict : "Both are the same.",
      h("a", { class: "button", "data-key": "compare", href: endLink }, "End the comparison"),
    ),
    renderCollapsibleForm(
      route,
      "Compare with something else",
      false,
      field("other-q", "Other question"),
      field("other-budget", "Other budget", { type: "number", min: 0 }),
      field("other-at", "Other time, or log entry"),
    ),
    ...Object.entries(SECTION_LABELS).map(([name, heading]) => {
      const both = [context, otherContext].flatMap((side) =>
        side.sections.find((section) => section.name === name)?.items ?? []
      );
      const items = [...new Map(both.map((item) => [itemKey(item), item])).values()]
        .sort((a, b) => Date.parse(a.timestamp) - Date.parse(b.timestamp));
      if (!items.length) return "";
      /** @type {(item: Item) => Side} */
      const getSide = (
        item,
      ) => (!otherKeys.has(itemKey(item)) ? "minus" : !ownKeys.has(itemKey(item)) ? "plus" : "both");
      return h("section", { class: `part ${name}` }, h("h3", {}, heading), renderDiff(items, getSide, description));
    }),
  );
}

/**
 * @param {string} name
 * @param {string} value
 */
function describeSetting(name, value) {
  const descriptions = /** @type {Record<string, string>} */ ({
    "other-budget": `with a budget of ${formatNumber(Number(value))}`,
    "other-scope": { session: "with this session alone", agent: "with all of this agent" }[value] ??
      "with all of this user",
    "other-at": "at another moment",
    "other-q": `for “${value}”`,
    "other-recall": `with ${value} recall`,
    "other-top": `with ${formatCount(Number(value), "memory")} at most`,
  });
  return descriptions[name] ?? `with ${name.replace(/^other-/, "")} ${value}`;
}

/**
 * @param {string} title
 * @param {Context} context
 * @param {number} scale
 */
function renderSide(title, context, scale) {
  return h(
    "div",
    { class: "side" },
    h("h2", {}, title),
    h("p", { class: "figure" }, h("b", {}, formatNumber(context.tokens)), " tokens"),
    renderTokenBreakdown(context, scale),
  );
}

/**
 * @param {Item[]} items
 * @param {(item: Item) => Side} getSide
 * @param {string} description
 */
function renderDiff(items, getSide, description) {
  const names = { minus: "only as asked", plus: `only ${description}`, both: "in both" };
  const renderRow = (/** @type {Item} */ item) => {
    const side = getSide(item);
    return h(
      "li",
      { class: side },
      h("span", { class: "sign", role: "img", "aria-label": names[side] }, SIGNS[side]),
      h(
        "span",
        {},
        item.role ? [userText(item.name ?? item.role), ": "] : item.file && [renderPlace(item), ": "],
        userText(item.excerpt, "text"),
      ),
      h(
        "small",
        { title: formatDateTime(item.timestamp) },
        isGuess(item) ? "a guess, " : "",
        formatDate(item.timestamp),
      ),
    );
  };
  const same = items.filter((item) => getSide(item) === "both");
  const others = items.filter((item) => getSide(item) !== "both");
  return h(
    "div",
    {},
    others.length ? h("ul", { class: "diff" }, ...others.map(renderRow)) : "",
    same.length
      ? h(
        "details",
        { class: "same" },
        h("summary", {}, `${formatNumber(same.length)} the same in both`),
        h("ul", { class: "diff" }, ...same.map(renderRow)),
      )
      : "",
  );
}
