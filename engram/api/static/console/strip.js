// The strip of moments: bars from the past to now, above them marks. Whoever drags it looks at an earlier moment.

import { fill, h } from "./dom.js";
import { icon } from "./icons.js";

/** @typedef {{ kind: string, height: number }} Bar */
/** @typedef {{ kind: "fact" | "gone", place: number, told?: string }} Mark `place`: from 0 to 1. */
/** @import { Child } from "./dom.js" */

const BAR_PX = 22;

/**
 * Return a strip, and what sets it to a step: 1 is the first bar, the last one is now.
 *
 * @param {Bar[]} bars
 * @param {Mark[]} marks
 * @param {{ label: string, unit: string, bar?: number, drag: (step: number, isDone: boolean) => void, move: (by: -1 | 1) => void, now: () => void }} how
 */
export function stripOf(bars, marks, { label, unit, bar: wide = BAR_PX, drag, move, now }) {
  const drawn = bars.map(({ kind, height }) => {
    const bar = h("b", { class: kind });
    bar.style.height = `${Math.round(height)}px`;
    return bar;
  });
  const told = h("output", { for: "moment" });
  const slider = h("input", {
    type: "range",
    id: "moment",
    min: 1,
    max: Math.max(1, bars.length),
    value: bars.length,
    "aria-label": label,
    disabled: bars.length < 2,
    oninput: () => drag(Number(slider.value), false),
    onchange: () => drag(Number(slider.value), true),
  });
  const back = h("button", { "data-key": "now", class: "now", onclick: now, title: "Now: ." }, "Back to now");
  const track = h(
    "div",
    { class: "track" },
    h("div", { class: "bars", "aria-hidden": "true" }, ...drawn),
    ...marks.map(({ kind, place, told }) => {
      const made = h("i", { class: kind, title: told });
      made.style.setProperty("--place", String(place));
      return made;
    }),
    slider,
  );
  track.style.setProperty("--wide", `${Math.max(1, bars.length) * wide}px`);
  track.style.setProperty("--gap", bars.length > 120 ? "0px" : bars.length > 50 ? "1px" : "3px");
  const element = h(
    "div",
    { class: "strip" },
    step("back", `A ${unit} back`, "[", "back", () => move(-1)),
    track,
    step("on", `A ${unit} on`, "]", "open", () => move(1)),
    h("p", { class: "moment" }, told, back),
  );
  return {
    element,
    /**
     * @param {number} step
     * @param {boolean} isPast
     * @param {Child[]} words
     * @param {string} spoken For who hears the strip instead of seeing it.
     */
    show(step, isPast, words, spoken) {
      slider.value = String(step);
      slider.setAttribute("aria-valuetext", spoken);
      drawn.forEach((bar, place) => bar.classList.toggle("later", place >= step));
      track.style.setProperty("--at", String(step / Math.max(1, bars.length)));
      back.hidden = !isPast;
      fill(told, words);
      document.documentElement.classList.toggle("past", isPast);
    },
    /** @param {number} count What was said since, while somebody looks at the past. */
    tell(count) {
      fill(back, ["Back to now", count ? h("span", { class: "count" }, `${count} new`) : ""]);
    },
  };
}

/**
 * @param {string} key
 * @param {string} told
 * @param {string} letter
 * @param {string} drawing
 * @param {() => void} onclick
 */
function step(key, told, letter, drawing, onclick) {
  const title = `${told}: ${letter}`;
  return h("button", { "data-key": key, class: "quiet", onclick, title, "aria-label": told }, icon(drawing));
}
