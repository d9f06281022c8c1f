// The profile of a user: what a chat model has noted, grouped by kind.

import { renderCorrectButton, renderForgetButton } from "./actions.js";
import { requestPages } from "./api.js";
import { h, renderCount, setChildren, userText } from "./dom.js";
import { icon } from "./icons.js";
import { renderLossesLink } from "./learning_losses.js";
import { renderQuoteLink } from "./statements.js";
import { formatDate, SAMPLE_MARK } from "./format.js";

/** @import { LearningStatus, NoteList, NoteView } from "./answers.d.ts" */

/** @type {Record<NoteView["kind"], string>} In the order of display: to miss a note on health or diet can do harm. */
const KIND_LABELS = {
  health: "Health",
  diet: "Diet",
  wish: "Standing instructions",
  identity: "Identity",
  home: "Home",
  work: "Work",
  people: "People",
  likes: "Likes and dislikes",
  other: "Other",
};

const INITIAL_ROWS = 10;
const MORE_ROWS = 50;

/**
 * Return all notes about a user, also replaced ones, the latest first. The API's pages are in the order of recording, so
 * the last one can have an allergy.
 *
 * @param {string} user
 * @param {AbortSignal} signal
 */
export async function fetchNotes(user, signal) {
  /** @type {NoteView[]} */
  const notes = [];
  /** @type {AsyncGenerator<NoteList>} */
  const pages = requestPages(["users", user, "notes"], { history: true, limit: 200 }, signal);
  for await (const page of pages) notes.push(...page.notes);
  return notes.sort((a, b) => Date.parse(b.timestamp) - Date.parse(a.timestamp));
}

/**
 * Return the contents of the profile panel at a moment.
 *
 * @param {string} user
 * @param {NoteView[]} notes
 * @param {LearningStatus | null} learning Null if the key may not read it.
 * @param {number} moment Infinity: now.
 */
export function renderProfile(user, notes, learning, moment) {
  const isNow = moment === Infinity;
  const said = notes.filter((note) => Date.parse(note.timestamp) <= moment);
  const saidIds = new Set(said.map((note) => note.id));
  const current = said.filter((note) => !saidIds.has(note.replaced_by ?? ""));
  const title = isNow ? "Profile " : `Profile on ${formatDate(new Date(moment).toISOString())} `;
  return [
    h("h2", {}, title, renderCount(current.length)),
    current.length ? "" : h("div", { class: "sub" }, explainEmptyProfile(isNow ? learning : null)),
    current.some((note) => note.model === SAMPLE_MARK) &&
    h(
      "p",
      { class: "sub" },
      h("b", { class: "sample" }, "Sample data"),
      " With learning on, a chat model writes such notes.",
    ),
    isNow && learning?.waiting_for ? h("p", { class: "sub" }, "Learning waits: ", userText(learning.waiting_for)) : "",
    isNow && learning ? renderLossesLink(learning) : "",
    ...Object.entries(KIND_LABELS).flatMap(([kind, label]) => {
      const group = current.filter((note) => note.kind === kind);
      return group.length ? renderGroup(label, group, (note) => renderNote(user, note, isNow)) : [];
    }),
  ];
}

/** @param {LearningStatus | null} learning */
function explainEmptyProfile(learning) {
  const code = (/** @type {string} */ text) => h("code", {}, text);
  if (!learning) return "No note yet.";
  if (learning.model === null) {
    const source = [code("OPENAI_API_KEY"), " or ", code("KNOWLEDGE_BASE_URL")];
    return [
      h("p", {}, "Learning is off. A chat model can keep notes about each user."),
      h("p", {}, "To turn it on, set ", code("KNOWLEDGE_EXTRACTOR=openai"), " with ", source, "."),
    ];
  }
  if (!learning.enabled) return ["Learning is off for this tenant. ", code("PATCH /learning"), " turns it on."];
  return ["No note yet. The model reads new messages by itself; ", code("engram learn"), " reads older ones."];
}

/**
 * @param {string} label
 * @param {NoteView[]} notes
 * @param {(note: NoteView) => HTMLElement} renderRow
 */
function renderGroup(label, notes, renderRow) {
  const list = h("ul", { class: "notes", "aria-label": label }, notes.slice(0, INITIAL_ROWS).map(renderRow));
  const footer = h("p", {});
  function showMore() {
    const rows = notes.slice(list.childElementCount, list.childElementCount + MORE_ROWS).map(renderRow);
    list.append(...rows);
    if (list.childElementCount === notes.length) setChildren(footer, []);
    rows[0].querySelector("a")?.focus();
  }
  if (notes.length > INITIAL_ROWS) {
    footer.append(h("button", { "aria-label": `More: ${label}`, onclick: showMore }, "More"));
  }
  return [h("h3", {}, `${label} `, renderCount(notes.length)), list, footer];
}

/**
 * @param {string} user
 * @param {NoteView} note
 * @param {boolean} isNow
 */
function renderNote(user, note, isNow) {
  const path = ["users", user, "notes", note.id];
  return h(
    "li",
    {},
    icon(note.trusted ? "fact" : "bang"),
    h("p", {}, userText(note.text)),
    h("small", {}, formatDate(note.timestamp), renderQuoteLink(note), note.by === "client" ? ". Corrected" : ""),
    note.replaces.map(({ text }) => h("small", {}, "before: ", userText(text))),
    note.trusted ? "" : h("small", { class: "warning" }, "Not used in contexts: the model failed its check."),
    isNow ? [renderCorrectButton(path, note, KIND_LABELS), renderForgetButton([path], note.text)] : "",
  );
}
