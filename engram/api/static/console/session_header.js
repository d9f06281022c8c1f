// The header of the conversation screens: title, user, agent and tabs.

import { renderForgetConversationButton } from "./actions.js";
import { getTitle, renderAvatar } from "./session_cache.js";
import { copyToClipboard, h, userText } from "./dom.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { formatDate, formatDateTime, formatDay, formatNumber, formatTime } from "./format.js";

/** @import { SessionView } from "./answers.d.ts" */

const TABS = [["", "Conversation"], ["context", "What the model gets"], ["changes", "Log"]];

/**
 * @param {SessionView} session
 * @param {string} screen
 */
export function renderSessionHeader(session, screen) {
  const { session_id: id, user_id: user, agent_id: agent, created_at: startedAt, last } = session;
  const endedAt = last?.timestamp ?? startedAt;
  const isOneDay = formatDay(startedAt) === formatDay(endedAt);
  return h(
    "header",
    { class: "head" },
    h("h1", {}, userText(getTitle(session))),
    h(
      "p",
      { class: "sub about" },
      user ? h("a", { class: "person", href: linkTo(["users", user]) }, renderAvatar(user), userText(user)) : "no user",
      agent ? h("span", {}, "with ", h("span", { class: "agent" }, userText(agent))) : "",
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
      { class: "tabs", "aria-label": "Conversation" },
      ...TABS.map(([name, label]) =>
        h("a", {
          href: linkTo(["sessions", id, ...(name ? [name] : [])]),
          "aria-current": label === screen ? "page" : null,
        }, label)
      ),
      h("a", { href: linkTo(["recalls"], { session: id }) }, "Recalls"),
    ),
  );
}

/** @param {SessionView} session */
function renderSessionMenu(session) {
  const { session_id: id, counts, metadata } = session;
  const properties = {
    id,
    began: formatDateTime(session.created_at),
    messages: formatNumber(counts.messages),
    tokens: formatNumber(counts.tokens),
    "shared knowledge": session.visibility === "Shared" ? "may use it" : "may not use it",
  };
  return h(
    "details",
    { class: "more menu" },
    h("summary", { "aria-label": "More about this conversation" }, "···"),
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
