// A timeline slider: bars from the past to now, with marks above them. Dragging it selects an earlier moment.

import { h, setChildren } from "./dom.js";
import { icon } from "./icons.js";

/** @typedef {{ kind: string, height: number }} Bar */
/** @typedef {{ kind: "fact" | "gone", position: number, title?: string }} Mark `position` is from 0 to 1. */
/** @import { Child } from "./dom.js" */

const BAR_PX = 22;

/**
 * Return a timeline's element and the functions that update it. Step 1 is the first bar, and the last step is now.
 *
 * @param {Bar[]} bars
 * @param {Mark[]} marks
 * @param {{ label: string, unit: string, barWidth?: number, onDrag: (step: number, isDone: boolean) => void, onMove: (offset: -1 | 1) => void, onNow: () => void }} options
 */
export function createTimeline(bars, marks, { label, unit, barWidth = BAR_PX, onDrag, onMove, onNow }) {
  const barElements = bars.map(({ kind, height }) => {
    const bar = h("b", { class: kind });
    bar.style.height = `${Math.round(height)}px`;
    return bar;
  });
  const output = h("output", { for: "moment" });
  const slider = h("input", {
    type: "range",
    id: "moment",
    min: 1,
    max: Math.max(1, bars.length),
    value: bars.length,
    "aria-label": label,
    disabled: bars.length < 2,
    oninput: () => onDrag(Number(slider.value), false),
    onchange: () => onDrag(Number(slider.value), true),
  });
  const nowButton = h("button", { "data-key": "now", class: "now", onclick: onNow, title: "Now: ." }, "Back to now");
  const track = h(
    "div",
    { class: "track" },
    h("div", { class: "bars", "aria-hidden": "true" }, ...barElements),
    ...marks.map(({ kind, position, title }) => {
      const element = h("i", { class: kind, title });
      element.style.setProperty("--place", String(position));
      return element;
    }),
    slider,
  );
  track.style.setProperty("--wide", `${Math.max(1, bars.length) * barWidth}px`);
  track.style.setProperty("--gap", bars.length > 120 ? "0px" : bars.length > 50 ? "1px" : "3px");
  const element = h(
    "div",
    { class: "strip" },
    renderStepButton("back", `A ${unit} back`, "[", "back", () => onMove(-1)),
    track,
    renderStepButton("on", `A ${unit} on`, "]", "open", () => onMove(1)),
    h("p", { class: "moment" }, output, nowButton),
  );
  return {
    element,
    /**
     * @param {number} step
     * @param {boolean} isPast
     * @param {Child[]} caption
     * @param {string} ariaText The value for screen readers.
     */
    show(step, isPast, caption, ariaText) {
      slider.value = String(step);
      slider.setAttribute("aria-valuetext", ariaText);
      barElements.forEach((bar, position) => bar.classList.toggle("later", position >= step));
      track.style.setProperty("--at", String(step / Math.max(1, bars.length)));
      nowButton.hidden = !isPast;
      setChildren(output, caption);
      document.documentElement.classList.toggle("past", isPast);
    },
    /** @param {number} count The number of messages that arrived while the past is shown. */
    setNewCount(count) {
      setChildren(nowButton, ["Back to now", count ? h("span", { class: "count" }, `${count} new`) : ""]);
    },
  };
}

/**
 * @param {string} key
 * @param {string} label
 * @param {string} shortcut
 * @param {string} iconName
 * @param {() => void} onclick
 */
function renderStepButton(key, label, shortcut, iconName, onclick) {
  const title = `${label}: ${shortcut}`;
  return h("button", { "data-key": key, class: "quiet", onclick, title, "aria-label": label }, icon(iconName));
}
