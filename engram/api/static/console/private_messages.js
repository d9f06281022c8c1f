// The label of the mark `private`.

import { h } from "./dom.js";

/**
 * Return the label if any of the messages has the mark.
 *
 * @param {...({ private?: boolean } | undefined)} messages
 */
export function renderPrivateLabel(...messages) {
  return messages.some((message) => message?.private) && h("span", { class: "private" }, "private");
}
