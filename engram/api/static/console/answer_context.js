// Finds the context that an agent had for an answer: its recorded recall, or else the state of memory just before the answer.

import { request } from "./api.js";

/** @import { MessageList, MessageView, RecallList, RecallView, SessionView } from "./answers.d.ts" */
/** @import { Route } from "./router.js" */
/** @typedef {{ route: Route, answer?: MessageView, recall?: RecallView }} ContextRequest */

const PRECEDING_MESSAGES = 20;
const QUERY_MAX = 500;

/**
 * Convert the parameters of a recorded recall to the query of the context screen.
 *
 * @param {RecallView} recall
 * @returns {Record<string, string | number | null>}
 */
export function recallToQuery({ query, index, now, parameters, session_id: session }) {
  const options = /** @type {Record<string, string | number | null>} */ (parameters);
  return {
    q: query,
    at: index,
    now,
    today: options.today,
    profile: options.profile,
    files: options.files,
    budget: options.max_tokens,
    format: options.format,
    summaries: options.summaries,
    recall: options.turns ? "strict" : options.recall, // this screen cannot ask for turns, which have no guesses
    max_matches: options.max_matches,
    top: options.long_term_top_k,
    threshold: options.similarity_threshold,
    scope: session ? options.scope ?? "session" : null,
  };
}

/**
 * Return the route of the context for the answer in the `for` parameter, if any. Other query parameters take precedence.
 *
 * @param {Route} route
 * @param {SessionView} session
 * @param {AbortSignal} signal
 * @returns {Promise<ContextRequest>}
 */
export async function resolveContextRequest(route, session, signal) {
  const { path: [, id], query } = route;
  const answerId = query.get("for");
  if (!answerId) return { route };
  const parameters = { after: answerId, order: "desc", limit: PRECEDING_MESSAGES };
  const [answer, { messages }] = await Promise.all([
    /** @type {Promise<MessageView>} */ (request(["sessions", id, "messages", answerId], { signal })),
    /** @type {Promise<MessageList>} */ (request(["sessions", id, "messages"], { parameters, signal })),
  ]);
  const { recalls } = await /** @type {Promise<RecallList>} */ (
    request(["recalls"], { parameters: { session_id: id, before: answer.index, limit: 20 }, signal })
  ).catch(() => ({ recalls: [] })); // the key may not see them
  const question = messages.findIndex((message) => message.role === "user");
  const earlier = messages.slice(question + 1).find((message) => message.role === "assistant" && message.content);
  const recall = recalls.find((candidate) => candidate.kind === "context" && candidate.index >= (earlier?.index ?? 0));
  const state = recall ? recallToQuery(recall) : buildQueryBeforeAnswer(answer, messages[question]);
  const entries = Object.entries(state).filter(([, value]) => value !== null && value !== undefined && value !== "");
  const merged = new URLSearchParams(entries.map(([name, value]) => [name, String(value)]));
  for (const [name, value] of query) merged.set(name, value);
  // Before its first log entry the session did not exist, so use the context of its user or agent.
  let { path } = route;
  if (!recall && messages.every((message) => message.index === answer.index)) {
    const { user_id: user, agent_id: agent } = session;
    if (user) path = ["users", user, "context"];
    else if (agent) path = ["agents", agent, "context"];
    else merged.set("at", String(answer.index));
  }
  return { route: { path, query: merged }, answer, recall };
}

/**
 * Return the query for the moment before an answer. If one write stored both question and answer, that moment precedes the
 * question too, so the question is passed as `q`.
 *
 * @param {MessageView} answer
 * @param {MessageView | undefined} question
 * @returns {Record<string, string | number | null>}
 */
function buildQueryBeforeAnswer(answer, question) {
  const isStoredEarlier = question && question.index < answer.index;
  return { at: answer.index - 1, q: isStoredEarlier ? null : question?.content.slice(0, QUERY_MAX) ?? null };
}
