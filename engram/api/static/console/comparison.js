// Two contexts as one list: what both have is folded, and what only one has is marked.

import { h, said } from "./dom.js";
import { composition } from "./known.js";
import { changed, fieldsOf, foldedForm } from "./place.js";
import { clock, counted, date, number, SECTIONS } from "./words.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @import { Place } from "./place.js" */
/** @typedef {"minus" | "plus" | "both"} Side */

/** @type {Record<Side, string>} */
const SIGNS = { minus: "−", plus: "+", both: "" };

/** @param {Item} item */
function keyOf(item) {
  return `${item.session_id} ${item.id}`;
}

/**
 * @param {Place} place
 * @param {Context} found
 * @param {Context} other
 * @param {string[]} state The names of what the address says of the other one.
 */
export function compared(place, found, other, state) {
  const [own, its] = [found, other].map((each) => new Set(each.sections.flatMap((part) => part.items.map(keyOf))));
  const only = [...own].filter((each) => !its.has(each)).length;
  const more = [...its].filter((each) => !own.has(each)).length;
  const told = state.map((name) => settingOf(name, place.query.get(name) ?? "")).join(", ");
  const scale = Math.max(found.tokens, other.tokens);
  const end = changed(place, Object.fromEntries(state.map((name) => [name, null])));
  const field = fieldsOf(place.query);
  const verdict = [
    `${counted(own.size - only, "piece")} in both. `,
    only ? h("span", { class: "minus" }, `− ${number(only)} only as asked`) : "",
    more ? h("span", { class: "plus" }, `+ ${number(more)} only ${told}`) : "",
  ];
  return h(
    "div",
    { class: "compared" },
    h(
      "div",
      { class: "sides" },
      side("As asked", found, scale),
      side(told.charAt(0).toUpperCase() + told.slice(1), other, scale),
    ),
    h(
      "p",
      { class: "verdict" },
      only || more ? verdict : "Both are the same.",
      h("a", { class: "button", "data-key": "compare", href: end }, "End the comparison"),
    ),
    foldedForm(
      place,
      "Compare with something else",
      false,
      field("other-q", "Other question"),
      field("other-budget", "Other budget", { type: "number", min: 0 }),
      field("other-at", "Other time, or log entry"),
    ),
    ...Object.entries(SECTIONS).map(([name, heading]) => {
      const both = [found, other].flatMap((each) => each.sections.find((part) => part.name === name)?.items ?? []);
      const items = [...new Map(both.map((item) => [keyOf(item), item])).values()]
        .sort((one, two) => Date.parse(one.timestamp) - Date.parse(two.timestamp));
      if (!items.length) return "";
      /** @type {(item: Item) => Side} */
      const sideOf = (item) => (!its.has(keyOf(item)) ? "minus" : !own.has(keyOf(item)) ? "plus" : "both");
      return h("section", { class: `part ${name}` }, h("h3", {}, heading), differing(items, sideOf, told));
    }),
  );
}

/**
 * @param {string} name
 * @param {string} value
 */
function settingOf(name, value) {
  const told = /** @type {Record<string, string>} */ ({
    "other-budget": `with a budget of ${number(Number(value))}`,
    "other-scope": { session: "with this conversation alone", agent: "with all of this agent" }[value] ??
      "with all of this user",
    "other-at": "at another moment",
    "other-q": `for “${value}”`,
    "other-top": `with ${value} memories at most`,
  });
  return told[name] ?? `with ${name.replace(/^other-/, "")} ${value}`;
}

/**
 * @param {string} title
 * @param {Context} context
 * @param {number} scale
 */
function side(title, context, scale) {
  return h(
    "div",
    { class: "side" },
    h("h2", {}, title),
    h("p", { class: "figure" }, h("b", {}, number(context.tokens)), " tokens"),
    composition(context, scale),
  );
}

/**
 * @param {Item[]} items
 * @param {(item: Item) => Side} sideOf
 * @param {string} told
 */
function differing(items, sideOf, told) {
  const names = { minus: "only as asked", plus: `only ${told}`, both: "in both" };
  const row = (/** @type {Item} */ item) => {
    const own = sideOf(item);
    return h(
      "li",
      { class: own },
      h("span", { class: "sign", role: "img", "aria-label": names[own] }, SIGNS[own]),
      h("span", {}, item.role ? `${item.role}: ` : "", said(item.excerpt, "text")),
      h("small", { title: clock(item.timestamp) }, date(item.timestamp)),
    );
  };
  const same = items.filter((item) => sideOf(item) === "both");
  const others = items.filter((item) => sideOf(item) !== "both");
  return h(
    "div",
    {},
    others.length ? h("ul", { class: "diff" }, ...others.map(row)) : "",
    same.length
      ? h(
        "details",
        { class: "same" },
        h("summary", {}, `${number(same.length)} the same in both`),
        h("ul", { class: "diff" }, ...same.map(row)),
      )
      : "",
  );
}
