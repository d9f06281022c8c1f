// Turns a route of the context screen into a request to the API.

import { API_PARAMETER_NAMES } from "./answer_context.js";
import { ApiError, buildContextRequest, request } from "./api.js";

/** @import { ContextRequest } from "./answer_context.js" */
/** @import { Context } from "./answers.d.ts" */
/** @import { Route } from "./router.js" */

/** @param {Route} route */
export function buildContextPath({ path: [kind, id] }) {
  return kind === "sessions" ? ["sessions", id, "context"] : ["context"];
}

/**
 * @param {Route} route
 * @param {string} prefix
 * @returns {Record<string, any>}
 */
export function buildContextParameters({ path: [kind, id], query }, prefix) {
  const parameters = parseMoreParameters(query);
  for (const [name, parameter] of Object.entries(API_PARAMETER_NAMES)) {
    const text = query.get(prefix + name) ?? query.get(name);
    if (text) parameters[parameter] = name === "q" ? text : parseSetting(text);
  }
  if ("long_term_top_k" in parameters) delete parameters.max_matches; // the API takes only one of them
  if (kind === "sessions") return { scope: "user", ...parameters };
  delete parameters.scope;
  return { ...parameters, [kind === "users" ? "user_id" : "agent_id"]: id };
}

/**
 * Return the API parameters that have no query parameter of their own.
 *
 * @param {URLSearchParams} query
 * @returns {Record<string, any>}
 */
export function parseMoreParameters(query) {
  try {
    return { ...JSON.parse(query.get("more") ?? "{}") };
  } catch {
    throw new ApiError("“more” in this link is not JSON: the link may have been cut off", "invalid_link", 0);
  }
}

/**
 * Return a setting with the type that it needs in a JSON body.
 *
 * @param {string} text
 */
function parseSetting(text) {
  if (text === "true" || text === "false") return text === "true";
  return Number.isFinite(Number(text)) ? Number(text) : text;
}

/**
 * @param {ContextRequest} contextRequest
 * @param {string} prefix
 * @param {AbortSignal} signal
 * @returns {Promise<Context>}
 */
export function fetchContext({ route }, prefix, signal) {
  const path = buildContextPath(route);
  const parameters = { ...buildContextParameters(route, prefix), explain: true };
  return request(path, { ...buildContextRequest(path, parameters), signal });
}
