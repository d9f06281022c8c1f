// Keyboard shortcuts. Each has an equivalent link or button.

import { h, setChildren } from "./dom.js";

/** @type {[string, string][]} */
const SHORTCUTS = [
  ["/ or Ctrl K", "search all memory"],
  ["j, down", "the next row"],
  ["k, up", "the row before"],
  ["Home, End", "the first row, the last, and more beyond it"],
  ["Enter", "open the row"],
  ["[ and ]", "a message back in time, or forward"],
  [".", "now"],
  ["c", "compare, or end the comparison"],
  ["g, then s u t l h", "sessions, users, traces, live, health"],
  ["?", "these shortcuts"],
  ["Esc", "close, or leave a field"],
];

const SINGLE_KEYS_STORAGE_KEY = "engram.single-keys";

function areSingleKeysEnabled() {
  return localStorage.getItem(SINGLE_KEYS_STORAGE_KEY) !== "off";
}

const ROW_SELECTOR = "main a.row, main .piece > summary";

/** @type {Record<string, string>} The link for each letter after "g"; c, p and r are the letters of version 0.1. */
const GO_TO_LINKS = {
  s: "#/",
  u: "#/users",
  t: "#/recalls",
  c: "#/",
  p: "#/users",
  r: "#/recalls",
  l: "#/live",
  h: "#/health",
};

let isAfterGoKey = false;

/** @param {number} step */
function moveFocus(step) {
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll(ROW_SELECTOR)]);
  const position = rows.indexOf(/** @type {HTMLElement} */ (document.activeElement));
  rows[Math.min(rows.length - 1, Math.max(0, position + step))]?.focus();
}

/** @param {string} name The `data-key` attribute of the link or button. */
function clickByKey(name) {
  /** @type {HTMLElement | null} */ (document.querySelector(`main [data-key="${name}"]`))?.click();
}

/**
 * Jump to the top or bottom of the page. Browsers scroll there smoothly, and lose a key press at the end of the animation.
 *
 * @param {"Home" | "End"} key
 */
function jumpToEdge(key) {
  clickByKey(key);
  scrollTo(0, key === "Home" ? 0 : document.documentElement.scrollHeight);
}

export function showShortcutHelp() {
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("help"));
  const checkbox = h("input", {
    type: "checkbox",
    id: "single",
    checked: areSingleKeysEnabled(),
    onchange: () => {
      localStorage.setItem(SINGLE_KEYS_STORAGE_KEY, checkbox.checked ? "on" : "off");
    },
  });
  setChildren(dialog, [
    h("h2", {}, "Keyboard shortcuts"),
    h("dl", {}, SHORTCUTS.flatMap(([key, description]) => [h("dt", {}, h("kbd", {}, key)), h("dd", {}, description)])),
    h("p", {}, checkbox, h("label", { for: "single" }, " Enable single-key shortcuts")),
    h("form", { method: "dialog" }, h("button", {}, "Close")),
  ]);
  dialog.showModal();
}

/** @type {Record<string, () => void>} */
const ACTIONS = {
  "/": () => /** @type {HTMLElement | null} */ (document.getElementById("all"))?.focus(),
  "j": () => moveFocus(1),
  "k": () => moveFocus(-1),
  "ArrowDown": () => moveFocus(1),
  "ArrowUp": () => moveFocus(-1),
  "Home": () => jumpToEdge("Home"),
  "End": () => jumpToEdge("End"),
  "[": () => clickByKey("back"),
  "]": () => clickByKey("on"),
  ".": () => clickByKey("now"),
  "c": () => clickByKey("compare"),
  "?": showShortcutHelp,
};

export function installShortcuts() {
  document.addEventListener("keydown", (event) => {
    const target = /** @type {HTMLElement} */ (event.target);
    if ((event.ctrlKey || event.metaKey) && event.key === "k") {
      event.preventDefault();
      return ACTIONS["/"]();
    }
    if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
    if (event.shiftKey && event.key.length > 1) return; // selects text
    if (target.matches("input, textarea, select, pre")) {
      if (event.key === "Escape") target.blur();
      if (event.key === "ArrowDown" && target.id === "all") moveFocus(1);
      return;
    }
    const link = isAfterGoKey ? GO_TO_LINKS[event.key] : undefined;
    isAfterGoKey = event.key === "g";
    if (link !== undefined && areSingleKeysEnabled()) {
      location.hash = link;
      return;
    }
    if (event.key.startsWith("Arrow") && !document.querySelector(ROW_SELECTOR)) return; // scrolls
    const isLetter = event.key.length === 1 && event.key !== "?";
    const action = ACTIONS[event.key];
    if (action && (!isLetter || areSingleKeysEnabled())) {
      event.preventDefault();
      action();
    }
  });
}
