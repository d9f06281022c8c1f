// The usage screen: charts of the tenant's writes, recalls and model tokens on this node.

import { getTenant, request } from "./api.js";
import { h, setChildren, userText } from "./dom.js";
import { linkTo } from "./router.js";
import { DAY_MS, formatDate, formatDateTime, formatDayAndTime, formatNumber, formatTime } from "./format.js";

/** @import { UsageStepView, UsageView } from "./answers.d.ts" */
/** @typedef {{ name: string, title: string, about: string, read: (step: UsageStepView) => number }} Series */

const PERIODS = { hour: "60 minutes", day: "24 hours", month: "30 days" };

/** @type {Series[]} */
const SERIES = [
  { name: "writes", title: "Writes", about: "Messages, facts, statements and documents", read: (step) => step.writes },
  { name: "recalls", title: "Recalls", about: "Contexts and searches of programs", read: (step) => step.recalls },
  {
    name: "tokens",
    title: "Model tokens",
    about: "Read and written by the node's chat models for notes, answers and summaries",
    read: (step) => step.input_tokens + step.output_tokens,
  },
];

/**
 * @param {import("./router.js").Route} route
 * @param {AbortSignal} signal
 */
export async function renderUsageScreen({ query }, signal) {
  const period = query.get("period") || "day";
  const usage = /** @type {UsageView} */ (await request(["usage"], { parameters: { period }, signal }));
  const stepMs = 1000 * usage.step_s;
  const counted = usage.steps.filter((step) => Date.parse(step.start) + stepMs > Date.parse(usage.counted_since));
  // A day is one of UTC, so its date must not move with the browser's zone.
  const formatStep = (/** @type {UsageStepView} */ { start }) =>
    stepMs === DAY_MS
      ? formatDate(`${start.slice(0, 10)}T12:00`)
      : period === "day"
      ? formatDayAndTime(start)
      : formatTime(start);
  return h(
    "section",
    { class: "usage" },
    h("h1", {}, "Usage"),
    h(
      "p",
      { class: "sub" },
      getTenant() && ["Tenant ", userText(getTenant()), ". "],
      usage.node_id === null ? "This node has counted" : `Node ${usage.node_id} has counted only its own work,`,
      ` since it started on ${formatDateTime(usage.counted_since)}.`,
      counted.length < usage.steps.length && " The time before that is shaded.",
      usage.node_id !== null && " Writes and tokens count on the leader.",
      stepMs === DAY_MS && " Days are those of UTC.",
    ),
    h(
      "nav",
      { class: "chips", "aria-label": "Period" },
      Object.entries(PERIODS).map(([name, label]) =>
        h(
          "a",
          { href: linkTo(["usage"], { period: name }), "aria-current": name === period && "true" },
          `Last ${label}`,
        )
      ),
    ),
    SERIES.map((series) => renderChart(series, usage.steps, counted, formatStep)),
    h("details", { class: "parts" }, h("summary", {}, "As a table"), renderTable(counted, formatStep)),
  );
}

/**
 * @param {Series} series
 * @param {UsageStepView[]} steps
 * @param {UsageStepView[]} counted Those since the node's start.
 * @param {(step: UsageStepView) => string} formatStep
 */
function renderChart({ name, title, about, read }, steps, counted, formatStep) {
  const values = steps.map(read);
  const total = values.reduce((sum, value) => sum + value);
  const peak = Math.max(...values);
  const describe = (/** @type {UsageStepView} */ step) =>
    `${counted.includes(step) ? formatNumber(read(step)) : "Not counted"} (${formatStep(step)})`;
  const summary = peak ? `Peak ${describe(steps[values.lastIndexOf(peak)])}` : "None";
  const readout = h("small", {}, summary);
  const bars = steps.map((step) => {
    const bar = h("i", {
      class: counted.includes(step) ? read(step) > 0 && "used" : "unknown",
      onpointerenter: () => setChildren(readout, [describe(step)]),
    });
    bar.style.setProperty("--share", String(read(step) / (peak || 1)));
    return bar;
  });
  const onmouseleave = () => setChildren(readout, [summary]);
  return h(
    "div",
    { class: `chart ${name}` },
    h("header", {}, h("h2", {}, h("b", {}, formatNumber(total)), ` ${title}`), readout),
    h("small", {}, about),
    h("div", { role: "img", "aria-label": `${title} over time. ${summary}`, onmouseleave }, bars),
    h(
      "p",
      {},
      [steps[0], steps[steps.length / 2]].map((step) => h("small", {}, formatStep(step))),
      h("small", {}, "now"),
    ),
  );
}

/**
 * @param {UsageStepView[]} steps
 * @param {(step: UsageStepView) => string} formatStep
 */
function renderTable(steps, formatStep) {
  const titles = ["From", "Writes", "Recalls", "Tokens read", "Tokens written"];
  const rows = steps.map((step) =>
    h(
      "tr",
      {},
      h("th", { scope: "row" }, formatStep(step)),
      [step.writes, step.recalls, step.input_tokens, step.output_tokens].map((n) => h("td", {}, formatNumber(n))),
    )
  );
  return h("table", {}, h("tr", {}, titles.map((title) => h("th", { scope: "col" }, title))), rows.reverse());
}
