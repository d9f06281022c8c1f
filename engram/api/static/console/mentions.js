// Forgetting a subject: a dialog lists what mentions it, and erases the items that are checked.

import { reloadScreen, renderError } from "./actions.js";
import { request } from "./api.js";
import { h, renderCount, setChildren, showToast, userText } from "./dom.js";
import { formatCount } from "./format.js";
import { linkTo } from "./router.js";

/** @import { MentionList, MentionsGone, MentionView } from "./answers.d.ts" */

/** @param {string} user */
export function renderForgetSubjectForm(user) {
  const path = ["users", user, "mentions"];
  const subject = h("input", {
    "aria-label": "A subject to forget",
    placeholder: "A subject to forget",
    autocomplete: "off",
    required: true,
  });
  const button = h("button", {}, "Review …");
  const status = h("p", { role: "status" });
  const dialog = h("dialog", { class: "mentions", "aria-label": "Forget this subject?" });
  async function onsubmit() {
    const body = { subject: subject.value };
    button.disabled = true;
    setChildren(status, ["Reading all of this user's memory …"]);
    try {
      const found = /** @type {MentionList} */ (await request([...path, "search"], { method: "POST", body }));
      const isEmpty = !found.mentions.length && !found.optional.length;
      setChildren(status, [isEmpty && "Nothing has these words in one sentence."]);
      if (!isEmpty && dialog.isConnected) showMentions(dialog, path, body.subject, found);
    } catch (error) {
      setChildren(status, [renderError(error)]);
    }
    button.disabled = false;
  }
  return h(
    "div",
    { class: "may-forget" },
    h("form", { class: "forget-subject", onsubmit }, subject, button, status),
    dialog,
  );
}

/**
 * @param {HTMLDialogElement} dialog
 * @param {string[]} path
 * @param {string} subject
 * @param {MentionList} found
 */
function showMentions(dialog, path, subject, { mentions, optional }) {
  const chosen = new Set(mentions.map((each) => each.ref));
  const rows = [...mentions, ...optional].map((mention) => {
    const onchange = () => {
      if (!chosen.delete(mention.ref)) chosen.add(mention.ref);
      update();
    };
    return { mention, box: h("input", { type: "checkbox", onchange }) };
  });
  const listRefs = () => rows.filter(({ box }) => box.checked).map(({ mention }) => mention.ref);
  const status = h("p", {});
  const confirm = h("button", { class: "danger", onclick: forget });
  function update() {
    for (const { mention, box } of rows) {
      const goesAlong = mention.erased_with.some((ref) => chosen.has(ref));
      box.disabled = goesAlong || !mention.ref || mention.kind === "summary" || mention.reason === "derived";
      box.checked = goesAlong || (!box.disabled && chosen.has(mention.ref));
    }
    confirm.disabled = !listRefs().length;
    confirm.textContent = `Forget ${formatCount(listRefs().length, "item")}`;
  }
  async function forget() {
    confirm.disabled = true;
    try {
      showToast(describeResult(await request([...path, "forget"], { method: "POST", body: { refs: listRefs() } })));
      dialog.close();
      reloadScreen();
    } catch (error) {
      setChildren(status, [renderError(error)]);
      update();
    }
  }
  const items = rows.map(({ mention, box }) => renderMention(mention, box));
  const groups = [
    renderGroup("Mentions", items.slice(0, mentions.length)),
    renderGroup("Optional", items.slice(mentions.length)),
  ];
  setChildren(dialog, [
    h("h2", {}, "Forget “", userText(subject), "”?"),
    h("p", {}, "Each checked item is erased as a whole, for good, on all nodes."),
    h("div", { tabindex: 0 }, groups.flat()),
    status,
    h("p", { class: "buttons" }, h("button", { autofocus: true, onclick: () => dialog.close() }, "Cancel"), confirm),
  ]);
  update();
  dialog.showModal();
}

/**
 * @param {string} title
 * @param {HTMLElement[]} items
 */
function renderGroup(title, items) {
  return items.length ? [h("h3", {}, `${title} `, renderCount(items.length)), ...items] : [];
}

/**
 * @param {MentionView} mention
 * @param {HTMLInputElement} box
 */
function renderMention({ kind, role, id, text, characters, why }, box) {
  const name = kind === "session" ? h("a", { href: linkTo(["sessions", id]) }, userText(id)) : userText(id);
  const details = h(
    "small",
    { class: "sub" },
    role ? `${role} ${kind}` : kind,
    ["session", "file", "document"].includes(kind) && [" ", name],
    characters > text.length && ` · ${formatCount(characters, "character")}`,
    ` · ${why}`,
  );
  return h("label", { class: "reply" }, box, h("span", {}, userText(text), details));
}

/** @param {MentionsGone} gone */
function describeResult({ erased, already_gone: alreadyGone, changed }) {
  return [
    `Forgot ${formatCount(erased, "item")}.`,
    alreadyGone && `Gone already: ${alreadyGone}.`,
    changed && `Changed meanwhile, and not erased: ${changed}.`,
  ].filter(Boolean).join(" ");
}
