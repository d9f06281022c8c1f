// Why a piece is in a context: in a few words, in a sentence, and as bars.

import { h } from "./dom.js";
import { counted, date, number, short } from "./words.js";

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
  when: ["mentions a time, as the question asks when", "mentions a time"],
  near: ["was said around the time asked about", "said around that time"],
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
    case "today":
      return {
        short: "today's date",
        whole:
          "The request asked for it, or gave the time. A model needs it to understand “last Friday” and the dates of memories.",
      };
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
      return whyRecalled(found, item);
  }
}

/**
 * @param {Context} context
 * @param {Item} item
 */
function whyRecalled(context, item) {
  const candidate = candidateOf(context, item);
  const reason = (candidate && whyIncluded(context, candidate)) ?? whyMatched(context, item, candidate);
  if (!item.left_out_tokens) return reason;
  return {
    short: `${reason.short}; cut to a passage`,
    whole: `${reason.whole} It is cut to a passage, without ${counted(item.left_out_tokens, "token")} of the message.`,
  };
}

/**
 * Say why a memory is there without being a match; undefined for a match.
 *
 * @param {Context} context
 * @param {Candidate} candidate
 */
function whyIncluded(context, { reason, anchor: reference }) {
  const anchor = reference ? candidateOf(context, reference) : undefined;
  // Isolated as by `said`, so that a mark for the direction of writing in it does not turn the sentence.
  const quote = anchor?.excerpt ? `“\u2068${short(anchor.excerpt)}\u2069”` : "another memory";
  switch (reason) {
    case "request":
      return { short: "led to a match", whole: `It led to a message that matches the question: ${quote}` };
    case "answer":
      return anchor?.role === "user"
        ? { short: "the answer that followed", whole: `It is part of the answer to ${quote}` }
        : { short: "part of the same answer", whole: `It is part of the same answer as ${quote}` };
    case "follow_up":
      return { short: "what the user said next", whole: `It is the user's next message, and may correct ${quote}` };
    case "ending":
      return { short: "how that conversation ended", whole: `It ends the conversation with ${quote}` };
    case "later":
      return {
        short: "said later, may change a match",
        whole: `The user said it later, and it may change the similar message ${quote}`,
      };
    case "time":
      return { short: "from the time asked about", whole: "It was said at the time that the question names." };
    case "previous_conversation":
      return {
        short: "end of the previous conversation",
        whole:
          "The question names hardly a subject, so it may continue the previous conversation, which ended with this.",
      };
    default:
      return undefined;
  }
}

/**
 * @param {Context} context
 * @param {Item} item
 * @param {Candidate | undefined} candidate
 */
function whyMatched(context, item, candidate) {
  const withQuestion = quoted(shared(questionOf(context), item.excerpt ?? ""));
  const withTurns = withQuestion ? "" : quoted(shared(context.explain?.query ?? "", item.excerpt ?? ""));
  const lifts = Object.entries(candidate?.search?.lifts ?? {})
    .filter(([name, lift]) => lift > LIFT_MIN && name !== "lexical")
    .sort(([, one], [, other]) => other - one)
    .map(([name]) => LIFTS[name]?.[0] ?? name);
  const reasons = [
    withQuestion && `shares ${withQuestion} with the question`,
    withTurns && `shares ${withTurns} with earlier turns`,
    ...lifts,
  ].filter(Boolean);
  if (!reasons.length) reasons.push("is among the nearest to the question");
  const total = context.explain?.search?.messages;
  const rank = candidate?.search && total
    ? ` By score it is ${nth(candidate.search.rank)} of ${counted(total, "message")}.`
    : "";
  const isBest = candidate !== undefined && candidate === bestOf(context);
  return {
    short: (isBest ? "the best fit: " : "") + (withQuestion ? `shares ${withQuestion}` : reasons[0]),
    whole: `It ${reasons.join(", and ")}.${rank}`,
  };
}

/** @param {string[]} words */
function quoted(words) {
  return words.slice(0, 3).map((word) => `“${word}”`).join(", ");
}

/**
 * Return the question of a context. A short reply is searched for with the turns before it, which `explain.query` has first.
 *
 * @param {Context} context
 */
export function questionOf({ explain, sections }) {
  const query = explain?.query ?? "";
  const messages = sections.find((part) => part.name === "conversation")?.items ?? [];
  return messages.findLast((item) => item.role === "user" && query.endsWith(`\n${item.excerpt}`))?.excerpt ?? query;
}

/**
 * @param {Context} found
 * @param {{ id: string, session_id: string }} item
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
  const memories = found.explain?.candidates.filter((each) => each.outcome === "memory" && each.reason === "match") ??
    [];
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
