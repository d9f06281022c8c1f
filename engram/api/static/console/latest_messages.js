// The latest messages of a user, from all sessions.

import { renderError } from "./actions.js";
import { request } from "./api.js";
import { EXCERPT_LENGTH } from "./documents.js";
import { h, renderCount, setChildren, userText } from "./dom.js";
import { loadMessage } from "./editables.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { renderPrivateLabel } from "./private_messages.js";
import { linkTo } from "./router.js";
import { getLastTime, getTitle } from "./session_cache.js";
import { formatDayAndTime, truncate } from "./format.js";

/** @import { MessageList, MessageView, SessionView } from "./answers.d.ts" */
/** @typedef {{ message: MessageView, session: SessionView }} Row */

const INITIAL_ROWS = 10;
const ROWS_MAX = 50;

/**
 * Return a user's latest messages, the latest first. Sessions are read only while they can have one of them.
 *
 * @param {SessionView[]} sessions The latest first.
 * @param {number} limit
 * @param {AbortSignal} signal
 */
async function fetchLatest(sessions, limit, signal) {
  const getTime = (/** @type {Row} */ row) => Date.parse(row.message.timestamp);
  /** @type {Row[]} */
  let rows = [];
  for (const session of sessions.filter((each) => each.counts.messages)) {
    if (rows.length === limit && Date.parse(getLastTime(session)) <= getTime(rows[limit - 1])) break;
    const path = ["sessions", session.session_id, "messages"];
    const { messages } = /** @type {MessageList} */ (
      await request(path, { parameters: { order: "desc", limit }, signal })
    );
    rows = [...rows, ...messages.map((message) => ({ message, session }))]
      .sort((a, b) => getTime(b) - getTime(a)).slice(0, limit);
  }
  return rows;
}

/**
 * @param {SessionView[]} sessions The latest first.
 * @param {number} count Of all the user's messages.
 * @param {AbortSignal} signal
 */
export async function renderLatestMessages(sessions, count, signal) {
  const list = h("ul", { class: "items", "aria-label": "Latest messages" });
  const footer = h("p", { class: "sub" });
  const more = h("button", { "aria-label": "More: Latest messages", onclick: () => load(ROWS_MAX) }, "More");
  /** @param {number} limit */
  async function load(limit) {
    try {
      const rows = (await fetchLatest(sessions, limit, signal)).map(renderRow);
      setChildren(list, rows);
      setChildren(footer, [rows.length < count && (limit < ROWS_MAX ? more : "Earlier ones are in the sessions.")]);
      rows[INITIAL_ROWS]?.querySelector("a")?.focus();
    } catch (error) {
      setChildren(footer, [renderError(error), " ", more]);
    }
  }
  await load(INITIAL_ROWS);
  const heading = h("h2", {}, "Messages ", renderCount(count));
  return h("div", { class: "latest" }, count ? [heading, list, footer] : []);
}

/** @param {Row} row */
function renderRow({ message, session }) {
  const { id, role, name, content, timestamp } = message;
  const text = truncate(content, EXCERPT_LENGTH) || "(no text)";
  const href = linkTo(["sessions", session.session_id], { m: id });
  const source = h("a", { href }, "“", userText(truncate(getTitle(session), 40)), "”");
  return h(
    "li",
    {},
    h(
      "p",
      {},
      userText(text),
      h(
        "small",
        {},
        renderPrivateLabel(message),
        userText(name ?? role),
        ` · ${formatDayAndTime(timestamp)} · in `,
        source,
      ),
    ),
    renderMemoryActions(text, () => loadMessage(session.session_id, id)),
  );
}
