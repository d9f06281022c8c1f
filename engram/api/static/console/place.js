// The address is the only state: whoever opens a link sees the same.

import { h } from "./dom.js";

/** @typedef {{ path: string[], query: URLSearchParams }} Place */

/**
 * Read the part of an address after "#".
 *
 * @param {string} hash
 * @returns {Place}
 */
export function read(hash) {
  const [path, ...query] = hash.replace(/^#?\/?/, "").split("?");
  return { path: path.split("/").filter(Boolean).map(decoded), query: new URLSearchParams(query.join("?")) };
}

/** @param {string} segment */
function decoded(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * Return the link to a place.
 *
 * @param {string[]} path
 * @param {Record<string, string | number | null | undefined> | URLSearchParams} [query]
 */
export function to(path, query = {}) {
  const given = query instanceof URLSearchParams ? [...query] : Object.entries(query);
  const told = given.filter(([, value]) => value !== null && value !== undefined && value !== "");
  const state = new URLSearchParams(told.map(([name, value]) => [name, String(value)])).toString();
  return `#/${path.map(encodeURIComponent).join("/")}${state && "?"}${state}`;
}

/**
 * Return what a form does when it is sent: it leads to the same place, with its fields as the state.
 *
 * @param {Place} place
 * @param {(value: FormDataEntryValue) => string} [read]
 */
export function sending(place, read = String) {
  return (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
    location.hash = changed(place, Object.fromEntries([...data].map(([name, value]) => [name, read(value)])));
  };
}

/**
 * Return what makes a field for a part of the state.
 *
 * @param {URLSearchParams} query
 * @returns {(name: string, told: string, more?: Record<string, string | number>) => HTMLElement}
 */
export function fieldsOf(query) {
  return (name, told, more) =>
    h("label", {}, h("span", {}, told), h("input", { name, value: query.get(name) ?? "", ...more }));
}

/**
 * Return a form whose fields are folded.
 *
 * @param {Place} place
 * @param {string} title
 * @param {boolean} open
 * @param {HTMLElement[]} fields
 */
export function foldedForm(place, title, open, ...fields) {
  const all = h("div", { class: "fields" }, fields, h("button", {}, "Apply"));
  return h(
    "form",
    { class: "question", onsubmit: sending(place) },
    h("details", { open }, h("summary", {}, title), all),
  );
}

/**
 * Return the link to the same place in another state; null takes something out of it.
 *
 * @param {Place} place
 * @param {Record<string, string | number | null | undefined>} changes
 */
export function changed(place, changes) {
  return to(place.path, { ...Object.fromEntries(place.query), ...changes });
}
