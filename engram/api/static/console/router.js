// Routes and links. All state is in the URL fragment, so a shared link shows the same view.

import { h } from "./dom.js";

/** @typedef {{ path: string[], query: URLSearchParams }} Route */

/**
 * Parse a URL fragment.
 *
 * @param {string} hash
 * @returns {Route}
 */
export function parseRoute(hash) {
  const [path, ...query] = hash.replace(/^#?\/?/, "").split("?");
  return { path: path.split("/").filter(Boolean).map(decodeSegment), query: new URLSearchParams(query.join("?")) };
}

/** @param {string} segment */
function decodeSegment(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * Return the link to a route.
 *
 * @param {string[]} path
 * @param {Record<string, string | number | null | undefined> | URLSearchParams} [query]
 */
export function linkTo(path, query = {}) {
  const entries = query instanceof URLSearchParams ? [...query] : Object.entries(query);
  const nonEmpty = entries.filter(([, value]) => value !== null && value !== undefined && value !== "");
  const queryString = new URLSearchParams(nonEmpty.map(([name, value]) => [name, String(value)])).toString();
  return `#/${path.map(encodeURIComponent).join("/")}${queryString && "?"}${queryString}`;
}

/**
 * Return a submit handler that navigates to the same route, with the form's fields as query parameters.
 *
 * @param {Route} route
 * @param {(value: FormDataEntryValue) => string} [convert]
 */
export function createSubmitHandler(route, convert = String) {
  return (/** @type {SubmitEvent} */ event) => {
    const data = new FormData(/** @type {HTMLFormElement} */ (event.target));
    location.hash = linkWithChanges(
      route,
      Object.fromEntries([...data].map(([name, value]) => [name, convert(value)])),
    );
  };
}

/**
 * Return a function that creates a labelled input for a query parameter.
 *
 * @param {URLSearchParams} query
 * @returns {(name: string, label: string, attributes?: Record<string, string | number>) => HTMLElement}
 */
export function createFieldFactory(query) {
  return (name, label, attributes) =>
    h("label", {}, h("span", {}, label), h("input", { name, value: query.get(name) ?? "", ...attributes }));
}

/**
 * Return a form whose fields can be collapsed.
 *
 * @param {Route} route
 * @param {string} title
 * @param {boolean} open
 * @param {HTMLElement[]} fields
 */
export function renderCollapsibleForm(route, title, open, ...fields) {
  const body = h("div", { class: "fields" }, fields, h("button", {}, "Apply"));
  return h(
    "form",
    { class: "question", onsubmit: createSubmitHandler(route) },
    h("details", { open }, h("summary", {}, title), body),
  );
}

/**
 * Return the link to the same route with changed query parameters; null removes one.
 *
 * @param {Route} route
 * @param {Record<string, string | number | null | undefined>} changes
 */
export function linkWithChanges(route, changes) {
  return linkTo(route.path, { ...Object.fromEntries(route.query), ...changes });
}
