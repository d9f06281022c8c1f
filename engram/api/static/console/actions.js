// Controls that change memory. Erasing is permanent: small deletions wait some seconds for "Undo", large ones need
// confirmation.

import { ApiError, request } from "./api.js";
import { clearCache } from "./session_cache.js";
import { h, setChildren, showToast } from "./dom.js";
import { icon } from "./icons.js";
import { formatCount } from "./format.js";

const UNDO_DELAY_S = 5;

/** Clear the cache, and render the current screen again. */
export function reloadScreen() {
  clearCache();
  dispatchEvent(new HashChangeEvent("hashchange"));
}

/** @param {unknown} error */
export function renderError(error) {
  return h("span", { class: "warning", role: "alert" }, error instanceof ApiError ? error.message : String(error));
}

/**
 * Return a button that runs a deletion after a delay, during which it can be undone.
 *
 * @param {string} title
 * @param {string} subject
 * @param {() => Promise<unknown>} action
 */
function renderUndoableButton(title, subject, action) {
  const container = h("span", { class: "act may-forget" });
  const button = h(
    "button",
    {
      type: "button",
      class: "quiet forget",
      title,
      "aria-label": `${title}: ${subject}`,
      onclick: startCountdown,
    },
    icon("gone"),
  );
  let timer = 0;
  function startCountdown() {
    const undo = h("button", { type: "button", onclick: cancelCountdown }, "Undo");
    setChildren(container, [h("span", { role: "status" }, `Gone in ${UNDO_DELAY_S} s `), undo]);
    container.closest("li, article")?.classList.add("leaving");
    undo.focus();
    timer = setTimeout(async () => {
      try {
        await action();
        reloadScreen();
      } catch (error) {
        cancelCountdown();
        container.append(renderError(error));
      }
    }, 1000 * UNDO_DELAY_S);
  }
  function cancelCountdown() {
    clearTimeout(timer);
    container.closest("li, article")?.classList.remove("leaving");
    setChildren(container, [button]);
    button.focus();
  }
  setChildren(container, [button]);
  return container;
}

/**
 * Return a button that deletes one item. A statement that was made several times has several API paths.
 *
 * @param {string[][]} paths
 * @param {string} text
 * @param {import("./api.js").Parameters} [parameters]
 */
export function renderForgetButton(paths, text, parameters) {
  return renderUndoableButton(
    "Forget this",
    text,
    () => Promise.all(paths.map((path) => request(path, { method: "DELETE", parameters }))),
  );
}

/**
 * Return a button that opens a form for the text and the kind of a note, at the end of the note's row.
 *
 * @param {string[]} path
 * @param {import("./answers.d.ts").NoteView} note
 * @param {Record<string, string>} kindLabels
 */
export function renderCorrectButton(path, note, kindLabels) {
  const attributes = { class: "quiet correct", title: "Correct this", "aria-label": `Correct this: ${note.text}` };
  const button = h("button", { ...attributes, onclick: openForm }, icon("edit"));
  function openForm() {
    const text = h("input", { "aria-label": "Text of the note", value: note.text, maxlength: 300, required: true });
    const options = Object.entries(kindLabels).map(([value, label]) =>
      h("option", { value, selected: value === note.kind }, label)
    );
    const kind = h("select", { "aria-label": "Kind of the note" }, options);
    const status = h("span", {});
    function close() {
      form.remove();
      button.hidden = false;
      button.focus();
    }
    async function onsubmit() {
      // An unchanged text is not sent: the node would take it for the client's word, and trust it.
      const body = { text: text.value === note.text ? undefined : text.value, kind: kind.value };
      if (!body.text && body.kind === note.kind) return close();
      try {
        await request(path, { method: "PATCH", body });
        reloadScreen();
      } catch (error) {
        setChildren(status, [renderError(error)]);
      }
    }
    const onkeydown = (/** @type {KeyboardEvent} */ event) => event.key === "Escape" && close();
    const buttons = [h("button", {}, "Save"), h("button", { type: "button", onclick: close }, "Cancel")];
    const form = h("form", { class: "pin", onsubmit, onkeydown }, text, kind, buttons, status);
    button.closest("li")?.append(form);
    button.hidden = true;
    text.focus();
  }
  return h("span", { class: "act may-write" }, button);
}

/**
 * Return a form that pins a new fact.
 *
 * @param {string[]} owner The path of a user, or of a session.
 */
export function renderPinForm(owner) {
  const fact = h("input", {
    "aria-label": "A new fact",
    placeholder: "Add a fact",
    autocomplete: "off",
    required: true,
  });
  const status = h("span", {});
  return h(
    "form",
    {
      class: "pin may-write",
      onsubmit: async () => {
        try {
          await request([...owner, "core-memory"], { method: "PUT", body: { fact: fact.value } });
          reloadScreen();
        } catch (error) {
          setChildren(status, [renderError(error)]);
        }
      },
    },
    fact,
    h("button", {}, "Add"),
    status,
  );
}

/**
 * Return a button that deletes a session, after a confirmation dialog.
 *
 * @param {import("./answers.d.ts").SessionView} session
 * @param {string} title
 */
export function renderForgetConversationButton({ session_id: id, counts }, title) {
  const status = h("p", {});
  const dialog = h(
    "dialog",
    { "aria-label": "Forget this session?" },
    h("h2", {}, `Forget “${title}”?`),
    h(
      "p",
      {},
      `${formatCount(counts.messages, "message")} and ${
        formatCount(counts.facts, "fact")
      } are gone for good, on all nodes.`,
    ),
    status,
    h(
      "p",
      { class: "buttons" },
      h("button", { onclick: () => dialog.close() }, "Keep it"),
      h("button", {
        class: "danger",
        onclick: async () => {
          try {
            await request(["sessions", id], { method: "DELETE" });
          } catch (error) {
            return setChildren(status, [renderError(error)]);
          }
          clearCache();
          dialog.close();
          location.hash = "#/";
          showToast("The session was forgotten.");
        },
      }, "Forget it"),
    ),
  );
  return h(
    "span",
    { class: "may-forget" },
    h("button", { class: "danger", onclick: () => dialog.showModal() }, "Forget …"),
    dialog,
  );
}

/**
 * Return a form that erases all data of a user, once the user's id has been typed.
 *
 * @param {string} user
 * @param {import("./answers.d.ts").UserCounts} counts
 */
export function renderForgetUserForm(user, counts) {
  const amounts = [
    formatCount(counts.sessions, "session"),
    formatCount(counts.facts, "fact"),
    counts.documents ? formatCount(counts.documents, "document") : "",
    counts.files ? formatCount(counts.files, "file") : "",
  ];
  const status = h(
    "p",
    { role: "status", class: "sub" },
    `${amounts.filter(Boolean).join(", ")} and all that is known: gone for good, on all nodes.`,
  );
  const button = h("button", { class: "danger", disabled: true }, "Forget everything");
  const confirmation = h("input", {
    "aria-label": `Type ${user} to forget everything`,
    placeholder: `Type ${user}`,
    autocomplete: "off",
    oninput: () => (button.disabled = confirmation.value !== user),
  });
  return h(
    "form",
    {
      class: "forget-all may-forget",
      onsubmit: async () => {
        if (confirmation.value !== user) return;
        button.disabled = true;
        try {
          await request(["users", user], { method: "DELETE" });
          clearCache();
          location.replace("#/users");
          showToast(`The user “\u2068${user}\u2069” was forgotten.`);
        } catch (error) {
          setChildren(status, [renderError(error)]);
        }
      },
    },
    status,
    confirmation,
    button,
  );
}
