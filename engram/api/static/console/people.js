// Whom agents talked to: those who were there lately first, then everybody else.

import { ask } from "./api.js";
import { conversations, face, titled } from "./directory.js";
import { fill, h, said } from "./dom.js";
import { icon } from "./icons.js";
import { paged } from "./list.js";
import { to } from "./place.js";
import { clock, counted, number, when } from "./words.js";

/** @import { SessionView, UserList, UserView } from "./answers.d.ts" */
/** @typedef {{ id: string, latest: SessionView | null }} Person */

/** The first page has those of the latest conversations; the next ones all others, as the API lists them. */
const OTHERS = "others";

/**
 * @param {import("./place.js").Place} _place
 * @param {AbortSignal} signal
 */
export async function people(_place, signal) {
  /** @type {Set<string>} */
  const shown = new Set();
  const list = await paged(
    async (cursor) => {
      if (cursor === null) {
        const { sessions } = await conversations();
        /** @type {Person[]} */
        const rows = [];
        for (const view of sessions) {
          if (!view.user_id || shown.has(view.user_id)) continue;
          shown.add(view.user_id);
          rows.push({ id: view.user_id, latest: view });
        }
        return { rows, next: OTHERS };
      }
      const parameters = { limit: 100, cursor: cursor === OTHERS ? null : cursor };
      const page = /** @type {UserList} */ (await ask(["users"], { parameters, signal }));
      const others = page.users.map((each) => each.user_id).filter((id) => !shown.has(id));
      return { rows: others.map((id) => ({ id, latest: null })), next: page.next_cursor };
    },
    row,
    "Nobody yet. A conversation belongs to a user once its first write names a `user_id`.",
  );
  return h(
    "section",
    { class: "people" },
    h("h1", {}, "People"),
    h("p", { class: "sub" }, "Whom your agents talked to. Open one to see what is known."),
    list,
  );
}

/** @param {Person} person */
function row({ id, latest }) {
  const amount = h("span", { class: "amount" });
  const told = h("span", { class: "last" }, latest ? ["“", said(titled(latest)), "”"] : " ");
  const time = latest?.last?.timestamp ?? latest?.created_at;
  const link = h(
    "a",
    { class: "row", href: to(["users", id]) },
    face(id),
    h("span", { class: "what" }, said(id, "title"), told),
    amount,
    time ? h("time", { datetime: time, title: clock(time) }, when(time)) : "",
  );
  seen(link, async () => {
    const { counts } = /** @type {UserView} */ (await ask(["users", id]));
    const facts = counted(counts.facts, "fact");
    fill(amount, [
      h(
        "span",
        { title: counted(counts.sessions, "conversation") },
        icon("talk", "conversations"),
        number(counts.sessions),
      ),
      h("span", { title: facts }, icon("fact", "facts"), number(counts.facts)),
    ]);
  });
  return link;
}

/** @type {WeakMap<Element, () => Promise<void>>} */
const waiting = new WeakMap();
const sight = new IntersectionObserver((entries) => {
  for (const { target } of entries.filter((entry) => entry.isIntersecting)) {
    sight.unobserve(target);
    waiting.get(target)?.().catch(() => {}); // a count that is missing says nothing wrong
  }
}, { rootMargin: "200px" });

/**
 * Do something once an element is about to be seen.
 *
 * @param {Element} element
 * @param {() => Promise<void>} act
 */
function seen(element, act) {
  waiting.set(element, act);
  sight.observe(element);
}
