// The people screen: recently active users first, then all others.

import { request } from "./api.js";
import { fetchConversations, getTitle, renderAvatar } from "./session_cache.js";
import { h, setChildren, userText } from "./dom.js";
import { icon } from "./icons.js";
import { renderPagedList } from "./paged_list.js";
import { linkTo } from "./router.js";
import { formatCount, formatDateTime, formatNumber, formatShortTime } from "./format.js";

/** @import { SessionView, UserList, UserView } from "./answers.d.ts" */
/** @typedef {{ id: string, latest: SessionView | null }} Person */

/** The first page has the users of the latest conversations; this cursor starts the API's list of all others. */
const ALL_USERS_CURSOR = "others";

/**
 * @param {import("./router.js").Route} _route
 * @param {AbortSignal} signal
 */
export async function renderPeopleScreen(_route, signal) {
  /** @type {Set<string>} */
  const listedIds = new Set();
  const list = await renderPagedList(
    async (cursor) => {
      if (cursor === null) {
        const { sessions } = await fetchConversations();
        /** @type {Person[]} */
        const rows = [];
        for (const session of sessions) {
          if (!session.user_id || listedIds.has(session.user_id)) continue;
          listedIds.add(session.user_id);
          rows.push({ id: session.user_id, latest: session });
        }
        return { rows, next: ALL_USERS_CURSOR };
      }
      const parameters = { limit: 100, cursor: cursor === ALL_USERS_CURSOR ? null : cursor };
      const page = /** @type {UserList} */ (await request(["users"], { parameters, signal }));
      const others = page.users.map((user) => user.user_id).filter((id) => !listedIds.has(id));
      return { rows: others.map((id) => ({ id, latest: null })), next: page.next_cursor };
    },
    renderPersonRow,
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
function renderPersonRow({ id, latest }) {
  const amount = h("span", { class: "amount" });
  const latestTitle = h("span", { class: "last" }, latest ? ["“", userText(getTitle(latest)), "”"] : " ");
  const time = latest?.last?.timestamp ?? latest?.created_at;
  const link = h(
    "a",
    { class: "row", href: linkTo(["users", id]) },
    renderAvatar(id),
    h("span", { class: "what" }, userText(id, "title"), latestTitle),
    amount,
    time ? h("time", { datetime: time, title: formatDateTime(time) }, formatShortTime(time)) : "",
  );
  onceVisible(link, async () => {
    const { counts } = /** @type {UserView} */ (await request(["users", id]));
    const facts = formatCount(counts.facts, "fact");
    setChildren(amount, [
      h(
        "span",
        { title: formatCount(counts.sessions, "conversation") },
        icon("talk", "conversations"),
        formatNumber(counts.sessions),
      ),
      h("span", { title: facts }, icon("fact", "facts"), formatNumber(counts.facts)),
    ]);
  });
  return link;
}

/** @type {WeakMap<Element, () => Promise<void>>} */
const visibilityCallbacks = new WeakMap();
const observer = new IntersectionObserver((entries) => {
  for (const { target } of entries.filter((entry) => entry.isIntersecting)) {
    observer.unobserve(target);
    visibilityCallbacks.get(target)?.().catch(() => {}); // a missing count is harmless
  }
}, { rootMargin: "200px" });

/**
 * Run a callback once, when an element is about to become visible.
 *
 * @param {Element} element
 * @param {() => Promise<void>} callback
 */
function onceVisible(element, callback) {
  visibilityCallbacks.set(element, callback);
  observer.observe(element);
}
