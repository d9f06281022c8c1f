// What an agent had when it said something: what it asked of memory before, else what memory would have answered then.

import { ask } from "./api.js";

/** @import { MessageList, MessageView, RecallList, RecallView, SessionView } from "./answers.d.ts" */
/** @import { Place } from "./place.js" */
/** @typedef {{ asked: Place, answer?: MessageView, recall?: RecallView }} Asked */

const BEFORE = 20;
const QUERY_MAX = 500;

/**
 * Return what a recall was asked with, as the address of a context says it.
 *
 * @param {RecallView} recall
 * @returns {Record<string, string | number | null>}
 */
export function stateOf({ query, index, now, parameters, session_id: session }) {
  const given = /** @type {Record<string, string | number | null>} */ (parameters);
  return {
    q: query,
    at: index,
    now,
    today: given.today,
    budget: given.max_tokens,
    format: given.format,
    top: given.long_term_top_k,
    threshold: given.similarity_threshold,
    scope: session ? given.scope ?? "session" : null,
  };
}

/**
 * Return the place of the context before an answer, if the address names one. What the address says besides is left as it is.
 *
 * @param {Place} place
 * @param {SessionView} view
 * @param {AbortSignal} signal
 * @returns {Promise<Asked>}
 */
export async function askedFor(place, view, signal) {
  const { path: [, id], query } = place;
  const wanted = query.get("for");
  if (!wanted) return { asked: place };
  const parameters = { after: wanted, order: "desc", limit: BEFORE };
  const [answer, { messages }] = await Promise.all([
    /** @type {Promise<MessageView>} */ (ask(["sessions", id, "messages", wanted], { signal })),
    /** @type {Promise<MessageList>} */ (ask(["sessions", id, "messages"], { parameters, signal })),
  ]);
  const { recalls } = await /** @type {Promise<RecallList>} */ (
    ask(["recalls"], { parameters: { session_id: id, before: answer.index, limit: 20 }, signal })
  ).catch(() => ({ recalls: [] })); // the key may not see them
  const question = messages.findIndex((each) => each.role === "user");
  const earlier = messages.slice(question + 1).find((each) => each.role === "assistant" && each.content);
  const recall = recalls.find((each) => each.kind === "context" && each.index >= (earlier?.index ?? 0));
  const state = recall ? stateOf(recall) : momentBefore(answer, messages[question]);
  const given = Object.entries(state).filter(([, value]) => value !== null && value !== undefined && value !== "");
  const all = new URLSearchParams(given.map(([name, value]) => [name, String(value)]));
  for (const [name, value] of query) all.set(name, value);
  // Before its first entry there was no conversation: what was known then was known of its user, or to its agent.
  let { path } = place;
  if (!recall && messages.every((each) => each.index === answer.index)) {
    const { user_id: user, agent_id: agent } = view;
    if (user) path = ["users", user, "context"];
    else if (agent) path = ["agents", agent, "context"];
    else all.set("at", String(answer.index));
  }
  return { asked: { path, query: all }, answer, recall };
}

/**
 * Return the last moment before an answer. Where one write kept question and answer, that is before both: the question is asked anew.
 *
 * @param {MessageView} answer
 * @param {MessageView | undefined} question
 * @returns {Record<string, string | number | null>}
 */
function momentBefore(answer, question) {
  const isKept = question && question.index < answer.index;
  return { at: answer.index - 1, q: isKept ? null : question?.content.slice(0, QUERY_MAX) ?? null };
}
