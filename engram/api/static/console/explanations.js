// Explains why an item is in a context: as a short label, as a sentence, and as score bars.

import { h } from "./dom.js";
import { formatCount, formatDate, formatNumber, truncate } from "./format.js";

/** @import { Context, HitExplained, Item } from "./answers.d.ts" */
/** @typedef {import("./answers.d.ts").CandidateExplained} Candidate */

const STOP_WORDS = new Set(
  "a an and are as at be but by can did do does for from had has have how i in is it its me my of on or our so that the their them there they this to was we were what when where which who why will with would you your please like want know tell just some any also very much then than them she his her him one two get got let yes der die das ein eine und ist ich du wir was wo wie wer"
    .split(" "),
);

/**
 * Return why a response is `degraded`.
 *
 * @param {import("./answers.d.ts").ScopeExplained | null | undefined} scope
 */
export function describeDegradation(scope) {
  return scope?.chosen_by === "latest"
    ? "only the latest sessions were searched"
    : "without vectors, or without files that are still being indexed";
}

/** @param {string} text */
function extractKeywords(text) {
  return (text.toLowerCase().match(/[\p{L}\p{N}]+/gu) ?? []).filter((word) => word.length > 2 && !STOP_WORDS.has(word));
}

/**
 * Return the words of a question that also occur in a text, ignoring inflection.
 *
 * @param {string} question
 * @param {string} text
 */
export function findSharedWords(question, text) {
  const stem = (/** @type {string} */ word) => word.replace(/(ies|es|s|ed|ing|ly|n|en)$/, "").slice(0, 7);
  const textStems = new Set(extractKeywords(text).map(stem));
  const originalWords = question.match(/[\p{L}\p{N}]+/gu) ?? [];
  return [...new Set(extractKeywords(question).filter((word) => textStems.has(stem(word))))]
    .map((word) => originalWords.find((original) => original.toLowerCase() === word) ?? word);
}

/** @type {Record<string, [string, string]>} For each kind of evidence, its phrase in a sentence and its label beside a bar. */
const LIFT_LABELS = {
  lexical: ["has the same words", "same words"],
  dense: ["means something similar", "same meaning"],
  asked: ["answers a question like this", "answers such a question"],
  speaker: ["was said by the user asked about", "said by who is asked about"],
  when: ["mentions a time, as the question asks when", "mentions a time"],
  near: ["was said around the time asked about", "said around that time"],
  assistant: ["was said by the assistant", "said by the assistant"],
  identifier: ["has the very identifier asked about", "same identifier"],
};

const LIFT_MIN = .15;

const GUESS_REASON = {
  short: "a guess",
  full: "It may be unrelated to the question. It is shown because the budget had room for it.",
};

const WHOLE_REASON = {
  short: "the whole memory fits",
  full: "All of this memory fits, so the model gets it whatever is asked.",
};

/** @type {Record<string, { short: string, full?: string }>} */
const CHANGES_BY_RULE = {
  secret: { short: "a secret is masked" },
  code: { short: "a possible code is masked" },
  folded: { short: "stands for its repeats", full: "It stands for four or more repeats that did not fit." },
};

/**
 * Explain why an item is in the context, as a short label and as a sentence.
 *
 * @param {Context} context
 * @param {string} section
 * @param {Item} item
 * @param {number} position The item's position in the section.
 * @param {number} count
 * @returns {{ short: string, full: string }}
 */
export function explainItem(context, section, item, position, count) {
  switch (section) {
    case "today":
      return {
        short: "today's date",
        full:
          "The request asked for it, or gave the time. A model needs it to understand “last Friday” and the dates of memories.",
      };
    case "core":
      return {
        short: "pinned facts are always there",
        full: `A fact, kept since ${formatDate(item.timestamp)}. Facts come first, whatever is asked.`,
      };
    case "knowledge":
      return {
        short: "a current statement",
        full: `True since ${formatDate(item.timestamp)}. What was true before is left out.`,
      };
    case "profile":
      return {
        short: "noted about the user",
        full: `A model noted it from a message of ${
          formatDate(item.timestamp)
        }. The profile needs no match with the question.`,
      };
    case "wishes":
      return {
        short: "a standing instruction",
        full: `The user asked on ${formatDate(item.timestamp)} that it always be so.`,
      };
    case "summaries":
      return {
        short: "instead of older messages",
        full: `It stands for the messages from ${formatDate(item.since ?? item.timestamp)} to ${
          formatDate(item.timestamp)
        }.`,
      };
    case "files": {
      if (item.guess) return GUESS_REASON;
      const words = quoteWords(
        findSharedWords(getQuestion(context), `${item.file} ${item.headings?.join(" ") ?? ""} ${item.text}`),
      );
      const short = words ? `shares ${words}` : "near the question";
      return {
        short,
        full: `It is among the passages of files that match the question best${words && `, and ${short} with it`}.`,
      };
    }
    case "conversation":
      return explainMessage(item, position === count - 1);
    default:
      return explainMemory(context, item);
  }
}

/** @param {Item} item */
export function isGuess(item) {
  return Boolean(item.guess) && !item.in_whole_memory;
}

/**
 * Return whether an item stands for many steps of a compacted run. Its id is that of only one of them.
 *
 * @param {Item} item
 */
export function isStepList({ role, excerpt }) {
  return role === "tool" && Boolean(excerpt?.startsWith("[your earlier steps, shortened]"));
}

/**
 * @param {Item} item
 * @param {boolean} isLast
 */
function explainMessage(item, isLast) {
  if (!item.index) return { short: "the app's system prompt", full: "It came with the request, and is not stored." };
  const cut = formatCount(item.left_out_tokens ?? 0, "token");
  if (isStepList(item)) {
    return {
      short: "older steps, a line each",
      full: `The run outgrew the budget, so these steps are shortened by ${cut}. The session has them whole.`,
    };
  }
  const full = isLast
    ? "The latest message is always there."
    : "Part of this conversation. It is there as long as the budget allows, the latest first.";
  if (item.left_out_tokens) return { short: `shortened by ${cut}`, full: `${full} The session has it whole.` };
  return { short: isLast ? "the latest message" : "this conversation", full };
}

/**
 * @param {Context} context
 * @param {Item} item
 */
function explainMemory(context, item) {
  const candidate = findCandidate(context, item);
  const reason = item.guess && candidate?.reason !== "plea" && candidate?.reason !== "carried"
    ? (item.in_whole_memory ? WHOLE_REASON : GUESS_REASON)
    : (candidate && explainRelatedMemory(context, candidate)) ?? explainMatch(context, item, candidate);
  const parts = [reason, ...(candidate?.rules ?? []).flatMap((rule) => CHANGES_BY_RULE[rule] ?? [])];
  if (item.left_out_tokens) {
    const cut = formatCount(item.left_out_tokens, "token");
    parts.push({ short: "cut to a passage", full: `It is cut to a passage, without ${cut} of the message.` });
  }
  return { short: parts.map((part) => part.short).join("; "), full: parts.map((part) => part.full).join(" ") };
}

/**
 * Explain a memory that is included although it is not a match; undefined for a match.
 *
 * @param {Context} context
 * @param {Candidate} candidate
 */
function explainRelatedMemory(context, { reason, anchor: reference }) {
  const anchor = reference ? findCandidate(context, reference) : undefined;
  // Isolated as in `userText`, so that bidirectional control characters in it cannot reorder the sentence.
  const quote = anchor?.excerpt ? `“\u2068${truncate(anchor.excerpt)}\u2069”` : "another memory";
  switch (reason) {
    case "request":
      return { short: "led to a match", full: `It led to a message that matches the question: ${quote}` };
    case "answer":
      return anchor?.role === "user"
        ? { short: "the answer that followed", full: `It is part of the answer to ${quote}` }
        : { short: "part of the same answer", full: `It is part of the same answer as ${quote}` };
    case "follow_up":
      return { short: "what the user said next", full: `It is the user's next message, and may correct ${quote}` };
    case "ending":
      return { short: "how that session ended", full: `It ends the session with ${quote}` };
    case "later":
      return {
        short: "said later, may change a match",
        full: `The user said it later, and it may change the similar message ${quote}`,
      };
    case "time":
      return { short: "from the time asked about", full: "It was said at the time that the question names." };
    case "carried":
      return {
        short: "kept for a follow-up",
        full: "It matched an earlier request, which the question may follow up on.",
      };
    case "plea":
      return {
        short: "may ask not to mention something",
        full: "It may ask not to bring up a subject, or is what such a request refers to.",
      };
    case "previous_conversation":
      return {
        short: "end of the previous session",
        full: "The question names hardly a subject, so it may continue the previous session, which ended with this.",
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
function explainMatch(context, item, candidate) {
  const withQuestion = quoteWords(findSharedWords(getQuestion(context), item.excerpt ?? ""));
  const withTurns = withQuestion ? "" : quoteWords(findSharedWords(context.explain?.query ?? "", item.excerpt ?? ""));
  const lifts = Object.entries(candidate?.search?.lifts ?? {})
    .filter(([name, lift]) => lift > LIFT_MIN && name !== "lexical")
    .sort(([, a], [, b]) => b - a)
    .map(([name]) => LIFT_LABELS[name]?.[0] ?? name);
  const reasons = [
    withQuestion && `shares ${withQuestion} with the question`,
    withTurns && `shares ${withTurns} with earlier turns`,
    ...lifts,
  ].filter(Boolean);
  if (!reasons.length) reasons.push("is among the nearest to the question");
  const total = context.explain?.search?.messages;
  const rank = candidate?.search && total
    ? ` By score it is ${formatOrdinal(candidate.search.rank)} of ${formatCount(total, "message")}.`
    : "";
  const isBest = candidate !== undefined && candidate === findBestMatch(context);
  return {
    short: (isBest ? "the best match: " : "") + (withQuestion ? `shares ${withQuestion}` : reasons[0]),
    full: `It ${reasons.join(", and ")}.${rank}`,
  };
}

/** @param {string[]} words */
function quoteWords(words) {
  return words.slice(0, 3).map((word) => `“${word}”`).join(", ");
}

/**
 * Return the question of a context. A short reply is searched for with the turns before it, which `explain.query` has first.
 *
 * @param {Context} context
 */
export function getQuestion({ explain, sections }) {
  const query = explain?.query ?? "";
  const messages = sections.find((section) => section.name === "conversation")?.items ?? [];
  return messages.findLast((item) => item.role === "user" && query.endsWith(`\n${item.excerpt}`))?.excerpt ?? query;
}

/**
 * @param {Context} context
 * @param {{ id: string, session_id: string }} item
 */
export function findCandidate(context, item) {
  return context.explain?.candidates.find((candidate) =>
    candidate.id === item.id && candidate.session_id === item.session_id
  );
}

/**
 * Return the included memory with the highest score.
 *
 * @param {Context} context
 */
function findBestMatch(context) {
  const memories =
    context.explain?.candidates.filter((candidate) => candidate.outcome === "memory" && candidate.reason === "match") ??
      [];
  return memories.sort((a, b) => (b.search?.total ?? 0) - (a.search?.total ?? 0))[0];
}

/** @param {number} rank */
function formatOrdinal(rank) {
  return `${rank}${["th", "st", "nd", "rd"][rank % 100 > 10 && rank % 100 < 14 ? 0 : rank % 10] ?? "th"}`;
}

/** @param {HitExplained | null | undefined} hit */
export function renderScores(hit) {
  const lifts = hit?.lifts ?? {};
  const significant = Object.entries(lifts).filter(([, lift]) => lift > .01).sort(([, a], [, b]) => b - a);
  const maxLift = Math.max(...significant.map(([, lift]) => lift), 1);
  return h(
    "dl",
    { class: "scores" },
    ...significant.flatMap(([name, lift]) => {
      const bar = h("i", {});
      bar.style.width = `${100 * lift / maxLift}%`;
      return [h("dt", {}, LIFT_LABELS[name]?.[1] ?? name), h("dd", {}, bar, h("span", {}, formatNumber(lift)))];
    }),
  );
}
