// "Correct" and "Forget" for any kind of memory. Both open a dialog that shows the whole text as it is stored now.

import { reloadScreen, renderError } from "./actions.js";
import { ApiError } from "./api.js";
import { h, setChildren, showToast, userText } from "./dom.js";
import { icon } from "./icons.js";
import { linkWithChanges, parseRoute } from "./router.js";
import { formatCount, truncate } from "./format.js";

/** @import { Editable } from "./editables.js" */
/** @typedef {() => Promise<Editable>} Loader */

/**
 * Return both buttons.
 *
 * @param {string} text Tells the buttons of several rows apart for screen readers.
 * @param {Loader} load
 * @param {boolean} [canCorrect]
 */
export function renderMemoryActions(text, load, canCorrect = true) {
  const renderButton = (/** @type {"Correct" | "Forget"} */ action) =>
    h("button", {
      class: action === "Correct" ? "quiet may-write" : "quiet",
      "aria-label": `${action}: ${truncate(text)}`,
      onclick: () => openDialog(action, load),
    }, action);
  // A correction erases the old text, so it takes the right to forget, too.
  return h(
    "div",
    { class: "memory-actions may-forget" },
    canCorrect && renderButton("Correct"),
    renderButton("Forget"),
  );
}

/**
 * Return "Correct" as an icon, for rows whose "Forget" is an icon, too.
 *
 * @param {string} text
 * @param {Loader} load
 */
export function renderCorrectIcon(text, load) {
  const attributes = { class: "quiet correct", title: "Correct this", "aria-label": `Correct this: ${text}` };
  const button = h("button", { ...attributes, onclick: () => openDialog("Correct", load) }, icon("edit"));
  return h("span", { class: "act may-write may-forget" }, button);
}

/**
 * @param {"Correct" | "Forget"} action
 * @param {Loader} load
 */
async function openDialog(action, load) {
  let memory;
  try {
    memory = await load();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    return showToast(`That did not work: ${error.message}`);
  }
  if (document.querySelector("dialog[open]")) return; // a double click
  const title = `${action} this ${memory.noun}${action === "Forget" ? "?" : ""}`;
  const dialog = h("dialog", { class: "memory", "aria-label": title, onclose: () => dialog.remove() });
  setChildren(dialog, [h("h2", {}, title), renderForm(memory, action === "Correct", () => dialog.close())]);
  addEventListener("hashchange", () => dialog.close(), { once: true });
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * @param {Editable} memory
 * @param {boolean} isCorrection
 * @param {() => void} close
 */
function renderForm(memory, isCorrection, close) {
  const input = h("textarea", { rows: 4, required: true, dir: "auto" }, memory.text);
  const original = input.value; // a textarea normalizes line breaks
  const withReply = h("input", { type: "checkbox" });
  const status = h("p", {});
  const submit = h("button", { class: isCorrection ? "primary" : "danger" }, isCorrection ? "Save" : "Forget");
  async function onsubmit() {
    const isUnchanged = isCorrection && input.value === original;
    if (isUnchanged && !withReply.checked) return close();
    submit.disabled = true;
    try {
      if (!isUnchanged) await (isCorrection ? memory.correct?.(input.value) : memory.forget());
      if (withReply.checked) await memory.reply?.forget();
    } catch (error) {
      submit.disabled = false;
      return setChildren(status, [renderError(error)]);
    }
    close();
    const done = `The ${memory.noun} was ${isCorrection ? "corrected" : "forgotten"}. `;
    showToast((isUnchanged ? "" : done) + (withReply.checked ? "The reply was forgotten." : ""));
    reloadWithout([isCorrection ? undefined : memory.messageId, ...(withReply.checked && memory.reply?.ids || [])]);
  }
  return h(
    "form",
    { onsubmit },
    isCorrection
      ? h("label", {}, memory.fieldLabel ?? "Text", input)
      : h("blockquote", { class: "text", tabindex: 0 }, userText(memory.summary ?? memory.text)),
    h(
      "p",
      { class: "sub" },
      isCorrection ? memory.correctionHint : "It is erased from all nodes. This cannot be undone.",
      isCorrection && memory.isPrivate && " It stays private.",
      memory.mayHaveLateReplies && " Replies that came much later in this long session are not offered here.",
    ),
    memory.reply && renderReplyOffer(memory.reply, withReply),
    status,
    h("p", { class: "buttons" }, h("button", { type: "button", onclick: close }, "Cancel"), submit),
  );
}

/**
 * @param {NonNullable<Editable["reply"]>} reply
 * @param {HTMLInputElement} checkbox
 */
function renderReplyOffer({ ids, text }, checkbox) {
  const count = ids.length > 1 ? ` (${formatCount(ids.length, "message")})` : "";
  const quote = h("small", {}, userText(truncate(text, 200)));
  return h("label", { class: "reply" }, checkbox, h("span", {}, `Also forget the assistant's reply${count}`, quote));
}

/**
 * Render the screen again; at the present, if its address names a message that was just deleted.
 *
 * @param {(string | undefined)[]} messageIds
 */
function reloadWithout(messageIds) {
  const route = parseRoute(location.hash);
  if (["m", "for"].some((name) => messageIds.includes(route.query.get(name) ?? ""))) {
    history.replaceState(null, "", linkWithChanges(route, { m: null, for: null, at: null }));
  }
  reloadScreen();
}
