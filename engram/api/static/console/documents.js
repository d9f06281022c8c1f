// Documents: JSON values that programs store under keys. They are shown on a user's page and in the search.

import { renderError } from "./actions.js";
import { request } from "./api.js";
import { h, renderCount, setChildren, userText } from "./dom.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { formatDate, truncate } from "./format.js";

/** @import { DocumentHitView, DocumentResults, DocumentsQuery } from "./answers.d.ts" */

const PAGE_SIZE = 10;
export const EXCERPT_LENGTH = 260;

/** The fields in which mem0, LangGraph and Anthropic's memory tool keep their text. */
const TEXT_FIELDS = ["data", "text", "content", "memory"];

/**
 * Return the documents that fit a query best; without one, those that changed last.
 *
 * @param {DocumentsQuery} body With `user_id`, documents of no user are left out.
 * @param {AbortSignal} signal
 * @param {string | null} [at]
 */
export async function fetchDocuments(body, signal, at) {
  const parameters = { shared: !body.user_id, as_of: at };
  const response = await request(["documents", "search"], { method: "POST", body, parameters, signal });
  return /** @type {DocumentResults} */ (response).results;
}

/**
 * Return the text of a document, or else its JSON.
 *
 * @param {DocumentHitView} document
 */
export function getDocumentText({ value }) {
  const text = TEXT_FIELDS.map((name) => value[name]).find((field) => typeof field === "string" && field);
  return text ? String(text) : JSON.stringify(value, null, 1).replace(/\s+/g, " ");
}

/**
 * A document cannot be corrected here: the API does not return which of its fields are indexed, so a write would change that.
 *
 * @param {DocumentHitView} document
 * @param {Node} [excerpt]
 */
export function renderDocumentRow(document, excerpt = userText(truncate(getDocumentText(document), EXCERPT_LENGTH))) {
  const { namespace, key, value, updated_at: updatedAt } = document;
  const ownerId = document.user_id ?? document.agent_id;
  const formatJson = () => JSON.stringify(value, null, 2);
  const forget = () => request(["documents", namespace.join("."), key], { method: "DELETE" });
  const json = h("pre", {});
  return h(
    "li",
    {},
    h(
      "details",
      { ontoggle: () => setChildren(json, [userText(formatJson())]) },
      h(
        "summary",
        {},
        excerpt,
        h(
          "small",
          {},
          userText(`${namespace.join(".")} / ${key}`),
          ownerId && [", of ", userText(ownerId)],
          `, ${formatDate(updatedAt)}`,
        ),
      ),
      json,
    ),
    renderMemoryActions(key, () => Promise.resolve({ noun: "document", text: formatJson(), forget }), false),
  );
}

/**
 * Return the documents of a user, those that changed last first.
 *
 * @param {string} user
 * @param {number} count
 * @param {AbortSignal} signal
 */
export async function renderUserDocuments(user, count, signal) {
  if (!count) return [];
  const list = h("ul", { class: "items", "aria-label": "Documents" });
  const footer = h("p", {});
  const more = h("button", { "aria-label": "More: Documents", onclick: loadPage }, "More");
  async function loadPage() {
    more.disabled = true;
    try {
      const page = await fetchDocuments({ user_id: user, limit: PAGE_SIZE, offset: list.childElementCount }, signal);
      const rows = page.map((document) => renderDocumentRow(document));
      list.append(...rows);
      setChildren(footer, [page.length === PAGE_SIZE && list.childElementCount < count && more]);
      if (list.isConnected) rows[0]?.querySelector("summary")?.focus();
    } catch (error) {
      setChildren(footer, [renderError(error), " ", more]);
    }
    more.disabled = false;
  }
  await loadPage();
  return [
    h("h2", {}, "Documents ", renderCount(count)),
    h("p", { class: "sub" }, "Programs read and search them. They are not part of a context."),
    list,
    footer,
  ];
}
