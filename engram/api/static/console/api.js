// The only way to the node. Every answer tells how far its log is.

/** @typedef {import("./answers.d.ts").Problem} ProblemBody */

export class Problem extends Error {
  /**
   * @param {string} detail
   * @param {string} code
   * @param {number} status 0: nobody answered
   */
  constructor(detail, code, status) {
    super(detail);
    this.code = code;
    this.status = status;
  }
}

/** @type {{ index: number }} */
export const latest = { index: 0 };

const TENANT = "engram.tenant";

export function tenant() {
  return localStorage.getItem(TENANT) ?? "";
}

/**
 * Change a key for a cookie, which no script can read, and which the browser sends with each request from now on.
 *
 * @param {string} key
 * @param {string} named The tenant that an operator looks at.
 */
export async function logIn(key, named) {
  await ask(["console", "login"], { method: "POST", body: { key } });
  localStorage.setItem(TENANT, named);
  const me = /** @type {import("./answers.d.ts").Me} */ (await ask(["me"]));
  if (!named && me.rights.includes("operator")) localStorage.setItem(TENANT, "default");
}

export async function logOut() {
  await ask(["console", "logout"], { method: "POST" });
  localStorage.removeItem(TENANT);
}

/**
 * The type stands in requests without a body, too: a page of another origin would have to ask before it sends this, so the node
 * knows that the console asks, and takes the cookie.
 *
 * @returns {Record<string, string>}
 */
function own() {
  const named = tenant();
  return { "Content-Type": "application/json", ...(named && { "Engram-Tenant": named }) };
}

/** @typedef {Record<string, string | number | boolean | null | undefined>} Parameters */

/**
 * Return the address of something of the node, relative to this page: it may lie under a path of a proxy.
 *
 * @param {string[]} path
 * @param {Parameters} [parameters]
 */
export function address(path, parameters = {}) {
  if (path.some((segment) => segment === "." || segment === "..")) {
    throw new Problem("a browser takes this id for a step in the path, and cannot ask for it", "unreachable_id", 0);
  }
  const given = Object.entries(parameters).filter(([, value]) => value !== null && value !== undefined && value !== "");
  const query = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
  return new URL(path.map(encodeURIComponent).join("/") + (query && `?${query}`), document.baseURI).href;
}

/**
 * Ask the node, and return its answer.
 *
 * @template Answer
 * @param {string[]} path
 * @param {{ parameters?: Parameters, method?: string, body?: unknown, signal?: AbortSignal }} [how]
 * @returns {Promise<Answer>}
 */
export async function ask(path, { parameters, method = "GET", body, signal } = {}) {
  const answer = await sent(address(path, parameters), {
    method,
    signal,
    redirect: "manual",
    headers: own(),
    body: body === undefined ? undefined : JSON.stringify(body),
  });
  if (answer.type === "opaqueredirect") {
    throw new Problem(
      "this node follows another one, which alone writes: open the leader's console",
      "not_leader",
      307,
    );
  }
  latest.index = Math.max(latest.index, Number(answer.headers.get("Engram-Index") ?? 0));
  const text = await answer.text();
  const isJson = /\bjson\b/.test(answer.headers.get("Content-Type") ?? "");
  if (answer.ok) {
    return isJson ? JSON.parse(text) : /** @type {any} */ (text);
  }
  const problem = /** @type {ProblemBody | null} */ (isJson ? JSON.parse(text) : null);
  throw Object.assign(new Problem(problem?.detail ?? text, problem?.code ?? "", answer.status), { body: problem });
}

/**
 * Yield the events of a stream as they come, each with the id from which another stream would go on.
 *
 * An EventSource would do it, but it names no tenant.
 *
 * @param {string[]} path
 * @param {Parameters} parameters
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ id: string, data: string }>}
 */
export async function* stream(path, parameters, signal) {
  const headers = { ...own(), Accept: "text/event-stream" };
  const answer = await sent(address(path, parameters), { headers, signal });
  if (!answer.ok || !answer.body) throw new Problem((await answer.json()).detail, "", answer.status);
  let text = "";
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader(); // not every browser iterates a stream
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const messages = (text + part.value).split("\n\n");
    text = messages.pop() ?? "";
    for (const message of messages) {
      const fields = Object.fromEntries(message.split("\n").map((line) => line.split(/: (.*)/s, 2)));
      if (fields.data) yield { id: fields.id, data: fields.data };
    }
  }
}

/**
 * @param {string} url
 * @param {RequestInit} request
 */
async function sent(url, request) {
  try {
    return await fetch(url, request);
  } catch (error) {
    if (request.signal?.aborted) throw error;
    throw new Problem("the node does not answer", "unreachable", 0);
  }
}
