// The files of a user or an agent: a list with a drop zone, and the text of one file.

import { renderError } from "./actions.js";
import { ApiError, ignoreForbidden, request } from "./api.js";
import { h, setChildren, showToast, userText } from "./dom.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { createSubmitHandler, linkTo, linkWithChanges } from "./router.js";
import { formatCount, formatDate, formatDateTime, formatNumber } from "./format.js";

/** @import { FileList, FileStored, FileText, FileView } from "./answers.d.ts" */
/** @import { Route } from "./router.js" */
/** @typedef {{ user_id?: string | null, agent_id?: string | null, project?: string | null }} Owner */
/** @typedef {Owner & { file?: string | null, page?: number | null, text?: string | null }} Passage */

const PAGE_SIZE = 20;
const LINK_TARGET = /\]\([^()\s]{0,500}\)|<\/?a\b[^<>]{0,200}>/g;

/** @param {Owner} owner */
function getOwnerPath({ user_id: user, agent_id: agent }) {
  return user ? ["users", user] : ["agents", agent ?? ""];
}

/**
 * @param {Passage} passage
 * @param {unknown} [at]
 */
export function linkToFile(passage, at) {
  const { file, page, text, project } = passage;
  return linkTo([...getOwnerPath(passage), "files", file ?? ""], { project, page, text, at: at ? String(at) : null });
}

/** @param {Passage} passage */
export function renderPlace({ file, page }) {
  return h("span", {}, userText(file), page ? `, page ${page}` : "");
}

/** @param {Passage} passage */
export function renderForgetFile({ file, user_id, agent_id, project }) {
  const text = file ?? "";
  const forget = () => request(["files", text], { method: "DELETE", parameters: { user_id, agent_id, project } });
  const actions = renderMemoryActions(text, () => Promise.resolve({ noun: "file", text, forget }), false);
  actions.classList.toggle("of-agent", !user_id);
  return actions;
}

/** @param {FileView} file */
function describeFile(file) {
  const { format, pages, pages_without_text: blank, size_bytes: bytes, updated_at: updatedAt } = file;
  const size = bytes < 1e6 ? `${Math.ceil(bytes / 1e3)} kB` : `${formatNumber(bytes / 1e6)} MB`;
  const length = pages && formatCount(pages, "page") + (blank ? ` (${blank} without text)` : "");
  const advice = file.outdated && "add it again for a better reading";
  return [format, length, size, formatDate(updatedAt), describeUnread(file), advice].filter(Boolean).join(" · ");
}

/** @param {FileView} file */
function describeUnread({ unread = {} }) {
  const counts = Object.entries(unread).map(([kind, count]) => `${kind.replaceAll("_", " ")} (${count})`);
  return counts.length ? `not read: ${counts.join(", ")}` : "";
}

/**
 * Return an owner's files, or nothing if the key may not see them. Those of the past cannot be changed.
 *
 * @param {Owner} owner
 * @param {string | null} at
 * @param {AbortSignal} signal
 */
export async function renderFiles(owner, at, signal) {
  const list = h("ul", { class: "items", "aria-label": "Files" });
  const footer = h("p", { class: "sub" });
  /** @param {string | null} [cursor] */
  async function load(cursor) {
    const parameters = { ...owner, as_of: at, cursor, limit: PAGE_SIZE };
    /** @type {FileList | null} */
    const page = await request(["files"], { parameters, signal }).catch(ignoreForbidden);
    if (!page) return void (section.hidden = true);
    const rows = page.files.map((file) => {
      const place = { ...owner, file: file.name };
      const link = h("a", { href: linkToFile(place, at) }, userText(file.name));
      return h("li", {}, h("div", {}, link, h("small", {}, describeFile(file))), !at && renderForgetFile(place));
    });
    cursor ? list.append(...rows) : setChildren(list, rows);
    if (cursor) rows[0]?.querySelector("a")?.focus();
    const more = h(
      "button",
      { "aria-label": "More: Files", onclick: () => (more.remove(), update(page.next_cursor)) },
      "More",
    );
    const href = linkTo(["search"], { kinds: "files", user: owner.user_id, agent: owner.agent_id, at });
    setChildren(footer, [
      page.next_cursor && more,
      " ",
      list.firstChild ? h("a", { href }, "Search in the files") : "No files.",
    ]);
  }
  const update = (/** @type {string | null} */ cursor) =>
    load(cursor).catch((error) => setChildren(footer, [renderError(error)]));
  const section = h("div", {}, h("h2", {}, "Files"), !at && renderDropZone(owner, () => update(null)), list, footer);
  await load();
  return section;
}

/**
 * @param {Owner} owner
 * @param {() => Promise<unknown>} refresh
 */
function renderDropZone(owner, refresh) {
  const results = h("div", { class: "sub uploads", role: "status" });
  let queue = Promise.resolve();
  /** @param {File} file */
  function add(file, isFolder = false) {
    const status = h("span", {});
    results.append(h("p", {}, userText(file.name), ": ", status));
    if (isFolder) setChildren(status, [renderError("this is a folder; drop the files in it, or use “engram add”")]);
    else send(file, status, file.name, false);
  }
  /**
   * A browser does not tell the path of a file, so only the user can say that it is a new version.
   *
   * @param {File} file
   * @param {HTMLElement} status
   * @param {string} name
   * @param {boolean} replaces
   */
  function send(file, status, name, replaces) {
    setChildren(status, ["adding …"]);
    queue = queue.then(async () => {
      try {
        /** @type {FileStored} */
        const stored = await request(["files", name], {
          method: "PUT",
          parameters: { ...owner, replaces },
          body: file,
        });
        await refresh();
        const blank = stored.pages_without_text;
        const warnings = [blank > 0 && `no text was found on ${formatCount(blank, "page")}`, describeUnread(stored)];
        setChildren(status, [[stored.status, ...warnings].filter(Boolean).join("; ")]);
      } catch (error) {
        const isTaken = error instanceof ApiError && error.code === "file_conflict";
        const cause = renderError(isTaken ? `another file is named “\u2068${name}\u2069”` : error);
        setChildren(status, [cause, isTaken && renderNameChoice(name, (...choice) => send(file, status, ...choice))]);
        if (!results.isConnected) showToast(`\u2068${file.name}\u2069 was not added: ${cause.textContent}`);
      }
    });
  }
  function onchange() {
    for (const file of input.files ?? []) add(file);
    input.value = ""; // so that the same file can be chosen again
  }
  /** @param {DragEvent} event */
  function ondrop(event) {
    zone.classList.remove("over");
    for (const item of event.dataTransfer?.items ?? []) {
      const file = item.getAsFile();
      if (file) add(file, item.webkitGetAsEntry()?.isDirectory);
    }
  }
  const input = h("input", { type: "file", multiple: true, hidden: true, onchange });
  const zone = h(
    "p",
    {
      class: "drop",
      ondrop,
      ondragover: () => zone.classList.add("over"),
      ondragleave: () => zone.classList.remove("over"),
    },
    "Drop files here, or",
    h("button", { onclick: () => input.click() }, "Choose files"),
    input,
  );
  return h("div", { class: owner.user_id ? "may-write" : "may-write of-agent" }, zone, results);
}

/**
 * Return a form that stores a file under a new name, or in place of the one that has its name.
 *
 * @param {string} name
 * @param {(name: string, replaces: boolean) => void} send
 */
function renderNameChoice(name, send) {
  const input = h("input", { "aria-label": `Another name for ${name}`, value: name, maxlength: 200, required: true });
  return h(
    "form",
    { class: "pin", onsubmit: () => send(input.value, false) },
    input,
    h("button", {}, "Add under this name"),
    h("button", { type: "button", onclick: () => send(name, true) }, "Replace the stored file"),
  );
}

/**
 * Render the text of a file; without a name, the owner's files.
 *
 * @param {Route} route
 * @param {AbortSignal} signal
 */
export async function renderFilesScreen(route, signal) {
  const { path: [kind, id, , name], query } = route;
  const owner = kind === "users" ? { user_id: id, project: query.get("project") } : { agent_id: id };
  const at = query.get("at");
  const present = h("a", { href: linkWithChanges(route, { at: null }) }, "Show it now");
  const moment = Date.parse(at ?? "") && !Number(at) ? `on ${formatDateTime(at ?? "")}` : `after log entry ${at}`;
  const past = at && h("p", { class: "then" }, `As it was ${moment}`, present);
  const title = [kind === "users" ? "The user " : "The agent ", userText(id)];
  document.documentElement.classList.toggle("past", Boolean(at));
  if (!name) {
    const context = h(
      "p",
      { class: "sub" },
      h("a", { href: linkTo([kind, id, "context"], { at }) }, "What the model gets"),
    );
    return h("section", { class: "user" }, h("h1", {}, title), context, past, await renderFiles(owner, at, signal));
  }
  const page = Number(query.get("page")) || 1;
  /** @type {FileText} */
  const file = await request(["files", name], { parameters: { ...owner, as_of: at, page: query.get("page") }, signal });
  const text = file.pages ? file.text.split("\f", 1)[0] : file.text;
  const passage = query.get("text");
  const marked = passage && markPassage(text, passage);
  const ownerLink = h("a", { href: at ? linkTo([kind, id, "files"], { at }) : linkTo([kind, id]) }, title);
  return h(
    "section",
    { class: "file" },
    h("h1", {}, userText(name)),
    h("p", { class: "sub" }, ownerLink, ` · ${describeFile(file)}`),
    past,
    file.pages
      ? renderPager(
        {
          ...route,
          query: new URLSearchParams([...query].filter(([key]) => ["at", "project"].includes(key))),
        },
        page,
        file.pages,
      )
      : "",
    marked === null && passage &&
      h("p", { class: "warning" }, "The passage is not here. The file may have been replaced."),
    h(
      "div",
      { class: "sheet" },
      text.trim() ? h("pre", {}, marked || text) : h("p", { class: "empty" }, "This page has no text."),
    ),
  );
}

/**
 * @param {Route} route
 * @param {number} page
 * @param {number} pages
 */
function renderPager(route, page, pages) {
  const renderStep = (/** @type {number} */ to, /** @type {string} */ label) =>
    to > 0 && to <= pages && h("a", { class: "button", href: linkWithChanges(route, { page: to }) }, label);
  const input = h("input", { name: "page", type: "number", min: 1, max: pages, value: page, required: true });
  return h(
    "form",
    { class: "buttons", onsubmit: createSubmitHandler(route) },
    h("label", {}, "Page ", input, ` of ${formatNumber(pages)}`),
    renderStep(page - 1, "Previous"),
    renderStep(page + 1, "Next"),
  );
}

/**
 * Return a text with a passage marked, or null. Only words are compared: a passage has other spaces, and no targets of links.
 *
 * @param {string} text
 * @param {string} passage
 */
function markPassage(text, passage) {
  const blank = (/** @type {string} */ part) => " ".repeat(part.length);
  const keepWords = (/** @type {string} */ source) =>
    source.replace(LINK_TARGET, blank).replace(/[^\p{L}\p{M}\p{N} ]+/gu, blank);
  const match = new RegExp(keepWords(passage).trim().replace(/ +/g, " +")).exec(keepWords(text));
  if (!match) return null;
  const lastWordEnd = match.index + match[0].length;
  const end = lastWordEnd + text.slice(lastWordEnd).search(/\P{P}|$/u);
  return [text.slice(0, match.index), h("mark", {}, text.slice(match.index, end)), text.slice(end)];
}
