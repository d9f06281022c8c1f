// The users screen: recently active users first, then all others; and a search for ids.

import { ApiError, ignoreForbidden, request } from "./api.js";
import { fetchSessionsByDate, getLastTime, getTitle, renderAvatar } from "./session_cache.js";
import { h, setChildren, userText } from "./dom.js";
import { icon } from "./icons.js";
import { renderPagedList } from "./paged_list.js";
import { createSubmitHandler, linkTo } from "./router.js";
import { formatCount, formatDateTime, formatNumber, formatShortTime } from "./format.js";

/** @import { SessionView, UserList, UserView } from "./answers.d.ts" */
/** @typedef {{ id: string, latest?: SessionView }} UserRow */

/** The first page has the users of the latest sessions; this cursor starts the API's list of all others. */
const ALL_USERS_CURSOR = "others";
const RECENT_USERS_MAX = 200;

/**
 * @param {import("./router.js").Route} route
 * @param {AbortSignal} signal
 */
export async function renderUsersScreen(route, signal) {
  const searchText = route.query.get("q") ?? "";
  const matches = (/** @type {string} */ id) => id.toLowerCase().includes(searchText.toLowerCase());
  const firstRows = await loadFirstRows(searchText, matches, signal);
  const listedIds = new Set(firstRows.map((row) => row.id));
  const list = await renderPagedList(
    async (cursor) => {
      if (cursor === null) return { rows: firstRows, next: ALL_USERS_CURSOR };
      // The API lists users by a hash of their ids, so a search has to read all pages.
      const parameters = { limit: 200, cursor: cursor === ALL_USERS_CURSOR ? null : cursor };
      const page =
        /** @type {UserList | null} */ (await request(["users"], { parameters, signal }).catch(ignoreForbidden));
      const others = (page?.users ?? []).map((user) => user.user_id).filter((id) => matches(id) && !listedIds.has(id));
      return { rows: others.map((id) => ({ id })), next: page?.next_cursor ?? null };
    },
    renderUserRow,
    searchText ? "No user has this in their id." : "No users yet. A user appears once a write names a user_id.",
  );
  return h(
    "section",
    { class: "people" },
    h("h1", {}, "Users"),
    h("p", { class: "sub" }, "Whom your agents talked to. Open one to see what is known."),
    h(
      "form",
      {
        class: "ask slim",
        role: "search",
        "aria-label": "Users",
        onsubmit: createSubmitHandler(route, (value) => String(value).trim()),
      },
      h("label", { for: "user" }, "User id"),
      h("input", { id: "user", name: "q", value: searchText, placeholder: "or a part of it", autocomplete: "off" }),
      h("button", {}, "Find"),
    ),
    list,
  );
}

/**
 * Return the user with exactly the id searched for, and then the matching users of the latest sessions.
 *
 * @param {string} searchText
 * @param {(id: string) => boolean} matches
 * @param {AbortSignal} signal
 * @returns {Promise<UserRow[]>}
 */
async function loadFirstRows(searchText, matches, signal) {
  const [{ sessions }, exact] = await Promise.all([
    fetchSessionsByDate(),
    searchText && request(["users", searchText], { signal }).catch((error) => {
      if (!(error instanceof ApiError)) throw error; // a text that is no id is still searched for
    }),
  ]);
  /** @type {Map<string, UserRow>} */
  const rows = new Map(exact ? [[searchText, { id: searchText }]] : []);
  for (const session of sessions) {
    const id = session.user_id;
    if (id && matches(id) && !rows.has(id)) rows.set(id, { id, latest: session });
  }
  return [...rows.values()].slice(0, RECENT_USERS_MAX);
}

/** @param {UserRow} row */
function renderUserRow({ id, latest }) {
  const amount = h("span", { class: "amount" });
  const preview = h("span", { class: "last" }, "\u00a0");
  const time = h("time", {});
  /** @param {string} at @param {import("./dom.js").Child[]} content */
  function showLatest(at, ...content) {
    setChildren(preview, content);
    Object.assign(time, { dateTime: at, title: formatDateTime(at), textContent: formatShortTime(at) });
  }
  const showSession = (/** @type {SessionView} */ session) =>
    showLatest(getLastTime(session), "“", userText(getTitle(session)), "”");
  if (latest) showSession(latest);
  const link = h(
    "a",
    { class: "row", href: linkTo(["users", id]) },
    renderAvatar(id),
    h("span", { class: "what" }, userText(id, "title"), preview),
    amount,
    time,
  );
  onceVisible(link, async () => {
    const { counts, updated_at: updatedAt } = /** @type {UserView} */ (await request(["users", id]));
    const facts = formatCount(counts.facts, "fact");
    setChildren(amount, [
      h(
        "span",
        { title: formatCount(counts.sessions, "session") },
        icon("talk", "sessions"),
        formatNumber(counts.sessions),
      ),
      h("span", { title: facts }, icon("fact", "facts"), formatNumber(counts.facts)),
    ]);
    if (latest) return;
    const [session] = counts.sessions ? (await fetchSessionsByDate({ user_id: id })).sessions : [];
    if (session) showSession(session);
    else showLatest(updatedAt, counts.documents ? formatCount(counts.documents, "document") : "No messages");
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
