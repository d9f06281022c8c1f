// A cache of sessions, and the titles and avatars that all screens use.

import { request } from "./api.js";
import { h, userText } from "./dom.js";
import { DAY_MS } from "./format.js";
import { icon } from "./icons.js";

/** @import { SessionList, SessionView } from "./answers.d.ts" */

const CACHE_TTL_MS = 3000;

/** @type {Map<string, { at: number, list: Promise<SessionList> }>} */
const listCache = new Map();

/** @type {Map<string, Promise<SessionView | null>>} */
const sessionCache = new Map();

const SORTED_SESSIONS_MAX = 1000;

/** @param {SessionView} session */
export function getLastTime(session) {
  return session.last?.timestamp ?? session.created_at;
}

/**
 * Return sessions by the date of their last message, the latest first.
 *
 * The API orders them by when that message was stored, so an import of old sessions comes before today's. Therefore this reads
 * on while a page ends with an old session, up to SORTED_SESSIONS_MAX, and sorts what it has read.
 *
 * @param {Record<string, string | null>} [filter]
 * @param {string | null} [cursor]
 * @returns {Promise<SessionList>}
 */
export async function fetchSessionsByDate(filter = {}, cursor = null) {
  const getTime = (/** @type {SessionView} */ session) => Date.parse(getLastTime(session));
  let page = await fetchConversations(filter, cursor);
  const sessions = [...page.sessions];
  while (
    page.next_cursor && sessions.length < SORTED_SESSIONS_MAX &&
    getTime(sessions[sessions.length - 1]) < Date.now() - DAY_MS
  ) {
    page = await fetchConversations(filter, page.next_cursor, Math.min(200, SORTED_SESSIONS_MAX - sessions.length));
    sessions.push(...page.sessions);
  }
  return { sessions: sessions.sort((a, b) => getTime(b) - getTime(a)), next_cursor: page.next_cursor };
}

/**
 * Return a page of sessions, those that were written to last first.
 *
 * @param {Record<string, string | null>} [filter]
 * @param {string | null} [cursor]
 */
export function fetchConversations(filter = {}, cursor = null, limit = 50) {
  const activeFilter = Object.fromEntries(Object.entries(filter).filter(([, value]) => value));
  const parameters = { ...activeFilter, cursor, order: "active", preview: true, limit };
  const key = JSON.stringify(parameters);
  const cached = listCache.get(key);
  if (cached && performance.now() - cached.at < CACHE_TTL_MS) return cached.list;
  const list = /** @type {Promise<SessionList>} */ (request(["sessions"], { parameters }));
  listCache.set(key, { at: performance.now(), list });
  list.then(({ sessions }) => {
    for (const session of sessions) sessionCache.set(session.session_id, Promise.resolve(session));
  }, () => listCache.delete(key));
  return list;
}

/**
 * Return a conversation with its title; null if it no longer exists.
 *
 * @param {string} id
 */
export function fetchConversation(id) {
  const cached = sessionCache.get(id);
  if (cached) return cached;
  const session = /** @type {Promise<SessionView | null>} */ (
    request(["sessions", id], { parameters: { preview: true } }).catch(() => null)
  );
  sessionCache.set(id, session);
  return session;
}

/** Clear the cache after a change. */
export function clearCache() {
  listCache.clear();
  sessionCache.clear();
}

/** @param {SessionView} session */
export function getTitle(session) {
  return session.title || session.session_id;
}

/**
 * Return an element that shows the title of a conversation once it has loaded.
 *
 * @param {string} id
 */
export function renderTitle(id) {
  const element = h("span", { class: "of" }, "…");
  fetchConversation(id).then((session) => element.replaceChildren(userText(session ? getTitle(session) : id)));
  return element;
}

/**
 * Return the distinct user ids of some sessions, in order.
 *
 * @param {SessionView[]} sessions
 */
export function listUserIds(sessions) {
  return [...new Set(sessions.map((session) => session.user_id).filter((id) => id !== null))];
}

/**
 * Return an avatar: round for a user, square for an agent.
 *
 * @param {string | null | undefined} id
 * @param {"user" | "agent"} [kind]
 */
export function renderAvatar(id, kind = "user") {
  const letters = (id ?? "").split(/[^\p{L}\p{N}]+/u).filter(Boolean).slice(0, 2).map((part) => [...part][0]).join("");
  const element = h(
    "span",
    { class: `face ${kind}${id ? "" : " nobody"}`, "aria-hidden": "true" },
    letters.toUpperCase() || "–",
  );
  let hue = 7;
  for (const letter of id ?? "") hue = (hue * 31 + Number(letter.codePointAt(0))) % 3600;
  element.style.setProperty("--hue", String((hue % 12) * 30 + 8));
  return element;
}

/** Return the avatar of a tool. */
export function renderToolAvatar() {
  return h("span", { class: "face tool", "aria-hidden": "true" }, icon("tool"));
}

/**
 * @param {SessionView} session
 * @param {{ role: string, name?: string | null }} message
 */
export function getSpeaker(session, { role, name }) {
  if (role === "user") return name ?? session.user_id ?? role;
  return role === "assistant" ? name ?? session.agent_id ?? role : role;
}
