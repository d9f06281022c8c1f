// Why a piece is in a context: in a few words, in a sentence, and as bars.

import { h } from "./dom.js";
import { counted, date, number } from "./words.js";

/** @import { Context, HitExplained, Item } from "./answers.d.ts" */
/** @typedef {import("./answers.d.ts").CandidateExplained} Candidate */

const SMALL = new Set(
  "a an and are as at be but by can did do does for from had has have how i in is it its me my of on or our so that the their them there they this to was we were what when where which who why will with would you your please like want know tell just some any also very much then than them she his her him one two get got let yes der die das ein eine und ist ich du wir was wo wie wer"
    .split(" "),
);

/** @param {string} text */
function words(text) {
  return (text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).filter((word) => word.length > 2 && !SMALL.has(word));
}

/**
 * Return the words of a question that a text has, too, in any of their forms.
 *
 * @param {string} question
 * @param {string} text
 */
export function shared(question, text) {
  const stem = (/** @type {string} */ word) => word.replace(/(ies|es|s|ed|ing|ly|n|en)$/, "").slice(0, 7);
  const there = new Set(words(text).map(stem));
  const written = question.match(/[\p{L}\p{N}]+/gu) ?? [];
  return [...new Set(words(question).filter((word) => there.has(stem(word))))]
    .map((word) => written.find((each) => each.toLowerCase() === word) ?? word);
}

/** @type {Record<string, [string, string]>} How each kind of evidence is told, and its name beside a bar. */
const LIFTS = {
  lexical: ["has the same words", "same words"],
  dense: ["means something similar", "same meaning"],
  asked: ["answers a question like this", "answers such a question"],
  speaker: ["was said by the person asked about", "said by who is asked about"],
  when: ["was said at the time asked about", "said at the time asked about"],
  near: ["stands next to one that fits", "next to one that fits"],
  assistant: ["was said by the assistant", "said by the assistant"],
  identifier: ["has the very identifier asked about", "same identifier"],
};

const LIFT_MIN = .15;

/**
 * Say why a piece is there: in a few words, and in a sentence.
 *
 * @param {Context} found
 * @param {string} section
 * @param {Item} item
 * @param {number} at Its place in the section.
 * @param {number} count
 * @returns {{ short: string, whole: string }}
 */
export function why(found, section, item, at, count) {
  const cutOff = item.left_out_tokens ? ` Its middle, ${counted(item.left_out_tokens, "token")}, is left out.` : "";
  const isLast = at === count - 1;
  switch (section) {
    case "core":
      return {
        short: "facts are always there",
        whole: `A fact, kept since ${date(item.timestamp)}. Facts come first, whatever is asked.`,
      };
    case "knowledge":
      return { short: "true now", whole: `True since ${date(item.timestamp)}. What was true before is left out.` };
    case "wishes":
      return { short: "a standing wish", whole: `The user asked on ${date(item.timestamp)} that it always be so.` };
    case "summaries":
      return {
        short: "instead of older messages",
        whole: `It stands for the messages from ${date(item.since ?? item.timestamp)} to ${date(item.timestamp)}.`,
      };
    case "conversation":
      return {
        short: isLast ? "the latest message" : "this conversation",
        whole: isLast
          ? `The latest message is always there.${cutOff}`
          : `Part of this conversation. It is there as long as the budget allows, the latest first.${cutOff}`,
      };
    default:
      return whyFound(found, item, cutOff);
  }
}

/**
 * @param {Context} found
 * @param {Item} item
 * @param {string} cutOff
 */
function whyFound(found, item, cutOff) {
  const candidate = candidateOf(found, item);
  const common = shared(found.explain?.query ?? "", item.excerpt ?? "");
  const quoted = common.slice(0, 3).map((word) => `“${word}”`).join(", ");
  const others = Object.entries(candidate?.search?.lifts ?? {})
    .filter(([name, lift]) => lift > LIFT_MIN && name !== "lexical")
    .sort(([, one], [, other]) => other - one)
    .map(([name]) => LIFTS[name]?.[0] ?? name);
  const reasons = [quoted ? `shares ${quoted} with the question` : "", ...others].filter(Boolean);
  const rank = candidate?.search
    ? ` ${nth(candidate.search.rank)} of ${number(found.explain?.candidates.length ?? 0)} that were looked at.`
    : "";
  const isBest = candidate !== undefined && candidate === bestOf(found);
  return {
    short: (isBest ? "the best fit: " : "") + (quoted ? `shares ${quoted}` : others[0] ?? "next to one that fits"),
    whole: `It ${reasons.join(", and ") || "belongs to one that fits"}.${rank}${cutOff}`,
  };
}

/**
 * @param {Context} found
 * @param {Item} item
 */
export function candidateOf(found, item) {
  return found.explain?.candidates.find((each) => each.id === item.id && each.session_id === item.session_id);
}

/**
 * Return the memory that fits best of those that are there.
 *
 * @param {Context} found
 */
function bestOf(found) {
  const memories = found.explain?.candidates.filter((each) => each.outcome === "memory" && each.search) ?? [];
  return memories.sort((one, other) => (other.search?.total ?? 0) - (one.search?.total ?? 0))[0];
}

/** @param {number} place */
function nth(place) {
  return `${place}${["th", "st", "nd", "rd"][place % 100 > 10 && place % 100 < 14 ? 0 : place % 10] ?? "th"}`;
}

/** @param {HitExplained | null | undefined} hit */
export function scores(hit) {
  const lifts = hit?.lifts ?? {};
  const given = Object.entries(lifts).filter(([, lift]) => lift > .01).sort(([, one], [, other]) => other - one);
  const top = Math.max(...given.map(([, lift]) => lift), 1);
  return h(
    "dl",
    { class: "scores" },
    ...given.flatMap(([name, lift]) => {
      const bar = h("i", {});
      bar.style.width = `${100 * lift / top}%`;
      return [h("dt", {}, LIFTS[name]?.[1] ?? name), h("dd", {}, bar, h("span", {}, number(lift)))];
    }),
  );
}
