// What did not become a note: the messages that learning skipped, and the notes that its checks dropped.

import { h } from "./dom.js";
import { formatCount, formatNumber } from "./format.js";

/** @import { LearningStatus } from "./answers.d.ts" */

/**
 * Return the counts by reason; nothing if there is neither a model nor a loss.
 *
 * @param {LearningStatus} learning
 */
export function renderLosses(learning) {
  if (learning.model === null && !learning.skipped_messages && !learning.dropped_notes) return "";
  return h(
    "section",
    { "aria-label": "Learning" },
    h("h2", {}, "Learning"),
    h(
      "p",
      {},
      describeSkipped(learning) + listReasons(learning.skipped_by_reason),
      learning.skipped_messages ? [" To read them again, run ", h("code", {}, "engram learn --skipped"), "."] : "",
    ),
    h("p", {}, describeDropped(learning) + listReasons(learning.dropped_by_reason)),
  );
}

/**
 * Return a link to these counts; nothing if they are 0.
 *
 * @param {LearningStatus} learning
 */
export function renderLossesLink(learning) {
  if (!learning.skipped_messages && !learning.dropped_notes) return "";
  const summary = `${describeSkipped(learning)}, ${describeDropped(learning)}`;
  return h("p", { class: "sub" }, "In all conversations: ", h("a", { href: "#/health" }, summary));
}

/** @param {LearningStatus} learning */
function describeSkipped(learning) {
  return `${formatCount(learning.skipped_messages ?? 0, "message")} skipped`;
}

/** @param {LearningStatus} learning */
function describeDropped(learning) {
  return `${formatCount(learning.dropped_notes ?? 0, "note")} dropped`;
}

/** @param {Record<string, number>} counts */
function listReasons(counts = {}) {
  const reasons = Object.entries(counts).map(([reason, count]) =>
    `${reason.replaceAll("_", " ")} ${formatNumber(count)}`
  );
  return reasons.length ? ` (${reasons.join(", ")}).` : ".";
}
