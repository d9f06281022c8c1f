// The header of the session screens: title, user, agent and tabs.

import { renderForgetConversationButton } from "./actions.js";
import { request } from "./api.js";
import { getTitle, renderAvatar } from "./session_cache.js";
import { copyToClipboard, h, userText } from "./dom.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { formatDate, formatDateTime, formatDay, formatNumber, formatTime } from "./format.js";

/** @import { Outline, SessionView } from "./answers.d.ts" */

const TABS = [["", "Messages"], ["context", "What the model gets"], ["changes", "Log"]];

/**
 * @param {string} id
 * @param {AbortSignal} signal
 */
export function fetchOutline(id, signal) {
  return /** @type {Promise<Outline>} */ (request(["sessions", id, "outline"], { signal }));
}

/**
 * Return what the header needs.
 *
 * @param {string} id
 * @param {AbortSignal} signal
 * @returns {Promise<[SessionView, Outline]>}
 */
export function fetchSessionWithOutline(id, signal) {
  return Promise.all([
    /** @type {Promise<SessionView>} */ (request(["sessions", id], { parameters: { preview: true }, signal })),
    fetchOutline(id, signal),
  ]);
}

/**
 * @param {SessionView} session
 * @param {Outline} outline Has the dates of the messages, which in an imported session are older than the session.
 * @param {string} screen
 */
export function renderSessionHeader(session, outline, screen) {
  const { session_id: id, user_id: user, agent_id: agent, created_at: createdAt } = session;
  const times = outline.points.map((point) => point.timestamp).sort((a, b) => Date.parse(a) - Date.parse(b));
  const [startedAt, endedAt] = [times[0] ?? createdAt, times.at(-1) ?? createdAt];
  const isOneDay = formatDay(startedAt) === formatDay(endedAt);
  return h(
    "header",
    { class: "head" },
    h("h1", {}, userText(getTitle(session))),
    h(
      "p",
      { class: "sub about" },
      user ? h("a", { class: "person", href: linkTo(["users", user]) }, renderAvatar(user), userText(user)) : "no user",
      agent ? h("span", {}, "with ", h("a", { href: linkTo(["agents", agent]) }, userText(agent))) : "",
      h(
        "span",
        { title: `${formatDateTime(startedAt)} to ${formatDateTime(endedAt)}` },
        isOneDay
          ? `${formatDay(startedAt)}, ${[...new Set([startedAt, endedAt].map(formatTime))].join(" to ")}`
          : `${formatDate(startedAt)} to ${formatDate(endedAt)}`,
      ),
      renderSessionMenu(session),
    ),
    h(
      "nav",
      { class: "tabs", "aria-label": "Session" },
      ...TABS.map(([name, label]) =>
        h("a", {
          href: linkTo(["sessions", id, ...(name ? [name] : [])]),
          "aria-current": label === screen ? "page" : null,
        }, label)
      ),
      h("a", { href: linkTo(["recalls"], { session: id }) }, "Traces"),
    ),
  );
}

/** @param {SessionView} session */
function renderSessionMenu(session) {
  const { session_id: id, counts, metadata } = session;
  const properties = {
    id,
    created: formatDateTime(session.created_at),
    messages: formatNumber(counts.messages),
    tokens: formatNumber(counts.tokens),
    "shared knowledge": session.visibility === "Shared" ? "may use it" : "may not use it",
  };
  return h(
    "details",
    { class: "more menu" },
    h("summary", { "aria-label": "More about this session" }, "···"),
    h(
      "div",
      { class: "box" },
      h(
        "dl",
        {},
        ...Object.entries(properties).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, userText(value))]),
      ),
      Object.keys(metadata).length ? h("pre", {}, userText(JSON.stringify(metadata, null, 2))) : "",
      h(
        "p",
        { class: "buttons" },
        h("button", { onclick: () => copyToClipboard(id, "The id") }, icon("copy"), "Copy the id"),
        h("a", { class: "button", href: linkTo(["search"], { session: id }) }, icon("search"), "Search in it"),
        renderForgetConversationButton(session, getTitle(session)),
      ),
    ),
  );
}
