// The standing instructions of a user: messages such as "Always answer in French", which are in every later context.

import { request } from "./api.js";
import { h, renderCount, userText } from "./dom.js";
import { loadMessage } from "./editables.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { linkTo } from "./router.js";
import { renderTitle } from "./session_cache.js";
import { formatDate } from "./format.js";

/** @import { Context, Item, NoteView } from "./answers.d.ts" */

/** Instructions get an eighth of a context. With this budget none is left out. */
const BUDGET_TOKENS = 200_000;

/**
 * The API has no list of them, but a context reports them.
 *
 * @param {string} user
 * @param {AbortSignal} signal
 */
export async function fetchInstructions(user, signal) {
  const parameters = { user_id: user, max_tokens: BUDGET_TOKENS, recall: "strict", explain: true };
  const { sections } = /** @type {Context} */ (await request(["context"], { parameters, signal }));
  return sections.find((section) => section.name === "wishes")?.items ?? [];
}

/**
 * Return the instructions, the latest first, without those that the profile shows as notes.
 *
 * @param {Item[]} instructions
 * @param {NoteView[]} notes
 */
export function renderInstructions(instructions, notes) {
  const noted = notes.filter((note) => note.kind === "wish" && note.trusted && !note.replaced_by);
  const items = instructions.filter((item) =>
    !noted.some((note) => note.session_id === item.session_id && note.message_id === item.id)
  );
  if (!items.length) return [];
  return [
    h("h2", {}, "Standing instructions ", renderCount(items.length)),
    h("p", { class: "sub" }, "They are in every context of this user. To remove one, forget or correct its message."),
    h("ul", { class: "items", "aria-label": "Standing instructions" }, items.reverse().map(renderInstruction)),
  ];
}

/** @param {Item} item */
function renderInstruction({ id, session_id: session, excerpt, timestamp }) {
  const source = h("a", { href: linkTo(["sessions", session], { m: id }) }, "“", renderTitle(session), "”");
  return h(
    "li",
    {},
    h("p", {}, userText(excerpt), h("small", {}, `since ${formatDate(timestamp)}, in `, source)),
    renderMemoryActions(excerpt ?? "", () => loadMessage(session, id)),
  );
}
