// The head of each screen of a conversation: what it is about, of whom, and the other screens.

import { forgetConversation } from "./acts.js";
import { face, titled } from "./directory.js";
import { copy, h, said } from "./dom.js";
import { icon } from "./icons.js";
import { to } from "./place.js";
import { clock, date, day, minute, number } from "./words.js";

/** @import { SessionView } from "./answers.d.ts" */

const SCREENS = [["", "Conversation"], ["context", "What the model gets"], ["changes", "Log"]];

/**
 * @param {SessionView} view
 * @param {string} screen
 */
export function headOf(view, screen) {
  const { session_id: id, user_id: user, agent_id: agent, created_at: began, last } = view;
  const ended = last?.timestamp ?? began;
  const isOneDay = day(began) === day(ended);
  return h(
    "header",
    { class: "head" },
    h("h1", {}, said(titled(view))),
    h(
      "p",
      { class: "sub about" },
      user ? h("a", { class: "person", href: to(["users", user]) }, face(user), said(user)) : "no user",
      agent ? h("span", {}, "with ", h("span", { class: "agent" }, said(agent))) : "",
      h(
        "span",
        { title: `${clock(began)} to ${clock(ended)}` },
        isOneDay
          ? `${day(began)}, ${[...new Set([began, ended].map(minute))].join(" to ")}`
          : `${date(began)} to ${date(ended)}`,
      ),
      more(view),
    ),
    h(
      "nav",
      { class: "tabs", "aria-label": "Conversation" },
      ...SCREENS.map(([name, word]) =>
        h("a", {
          href: to(["sessions", id, ...(name ? [name] : [])]),
          "aria-current": word === screen ? "page" : null,
        }, word)
      ),
      h("a", { href: to(["recalls"], { session: id }) }, "Recalls"),
    ),
  );
}

/** @param {SessionView} view */
function more(view) {
  const { session_id: id, counts, metadata } = view;
  const told = {
    id,
    began: clock(view.created_at),
    messages: number(counts.messages),
    tokens: number(counts.tokens),
    "shared knowledge": view.visibility === "Shared" ? "may use it" : "may not use it",
  };
  return h(
    "details",
    { class: "more menu" },
    h("summary", { "aria-label": "More about this conversation" }, "···"),
    h(
      "div",
      { class: "box" },
      h("dl", {}, ...Object.entries(told).flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, said(value))])),
      Object.keys(metadata).length ? h("pre", {}, said(JSON.stringify(metadata, null, 2))) : "",
      h(
        "p",
        { class: "buttons" },
        h("button", { onclick: () => copy(id, "The id") }, icon("copy"), "Copy the id"),
        h("a", { class: "button", href: to(["search"], { session: id }) }, icon("search"), "Search in it"),
        forgetConversation(view, titled(view)),
      ),
    ),
  );
}
