// The label of the marks that hide a message from recall.

import { h } from "./dom.js";

/**
 * Return the label if any of the messages has such a mark.
 *
 * @param {...({ private?: boolean, recall?: boolean } | undefined)} messages
 */
export function renderPrivateLabel(...messages) {
  if (messages.some((message) => message?.recall === false)) return h("span", { class: "private" }, "not recalled");
  return messages.some((message) => message?.private) && h("span", { class: "private" }, "private");
}
