// All requests to the node go through this module, which also tracks the log index that each response reports.

/** @typedef {import("./answers.d.ts").Problem} ProblemBody */

export class ApiError extends Error {
  /**
   * @param {string} detail
   * @param {string} code
   * @param {number} status 0 if there was no response.
   */
  constructor(detail, code, status) {
    super(detail);
    this.code = code;
    this.status = status;
  }
}

/** @type {{ index: number }} */
export const logPosition = { index: 0 };

const TENANT_STORAGE_KEY = "engram.tenant";

export function getTenant() {
  return localStorage.getItem(TENANT_STORAGE_KEY) ?? "";
}

/**
 * Exchange a key for a cookie, which scripts cannot read and the browser sends with every later request.
 *
 * @param {string} key
 * @param {string} tenant The tenant to use with an operator's key.
 */
export async function logIn(key, tenant) {
  await request(["console", "login"], { method: "POST", body: { key } });
  localStorage.setItem(TENANT_STORAGE_KEY, tenant);
  const me = /** @type {import("./answers.d.ts").Me} */ (await request(["me"]));
  if (!tenant && me.rights.includes("operator")) localStorage.setItem(TENANT_STORAGE_KEY, "default");
}

/** Log in with the key in the address of a node that a program started, and take the key out of the address and the history. */
export async function logInFromAddress() {
  const key = /^#key=(.+)/.exec(location.hash)?.[1];
  if (!key) return;
  history.replaceState(null, "", "#/");
  await request(["console", "login"], { method: "POST", body: { key } }).catch(() => {}); // else the login form says what is needed
}

export async function logOut() {
  await request(["console", "logout"], { method: "POST" });
  localStorage.removeItem(TENANT_STORAGE_KEY);
}

/**
 * The content type is sent even without a body. A cross-origin page would need a preflight to send it, so it proves to the node
 * that the request comes from the console, and the node accepts the cookie.
 *
 * @returns {Record<string, string>}
 */
function buildHeaders() {
  const tenant = getTenant();
  return { "Content-Type": "application/json", ...(tenant && { "Engram-Tenant": tenant }) };
}

/** @typedef {Record<string, string | number | boolean | null | undefined>} Parameters */

/**
 * Return the URL of an API path. It is relative to this page, because a proxy may serve the node under a path prefix.
 *
 * @param {string[]} path
 * @param {Parameters} [parameters]
 */
export function buildApiUrl(path, parameters = {}) {
  if (path.some((segment) => segment === "." || segment === "..")) {
    throw new ApiError("a browser takes this id for a step in the path, and cannot ask for it", "unreachable_id", 0);
  }
  const entries = Object.entries(parameters).filter(([, value]) =>
    value !== null && value !== undefined && value !== ""
  );
  const query = new URLSearchParams(entries.map(([name, value]) => [name, String(value)])).toString();
  const encoded = path.map(encodeURIComponent).join("/");
  return new URL(encoded + (query && `?${query}`), document.baseURI).href;
}

/**
 * Yield all pages of a list.
 *
 * @template {{ next_cursor?: string | null }} Page
 * @param {string[]} path
 * @param {Parameters} parameters
 * @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<Page>}
 */
export async function* requestPages(path, parameters, signal) {
  let cursor;
  do {
    /** @type {Page} */
    const page = await request(path, { parameters: { ...parameters, cursor }, signal });
    yield page;
    cursor = page.next_cursor;
  } while (cursor);
}

/**
 * Send a request to the node, and return the response body.
 *
 * @template Body
 * @param {string[]} path
 * @param {{ parameters?: Parameters, method?: string, body?: unknown, version?: number, signal?: AbortSignal }} [options]
 *   With `version`, a change is refused if its target has another one.
 * @returns {Promise<Body>}
 */
export async function request(path, { parameters, method = "GET", body, version, signal } = {}) {
  const response = await fetchOrThrow(buildApiUrl(path, parameters), {
    method,
    signal,
    redirect: "manual",
    headers: { ...buildHeaders(), ...(version && { "If-Match": `"${version}"` }) },
    body: body instanceof Blob ? body : JSON.stringify(body),
  });
  if (response.type === "opaqueredirect") {
    throw new ApiError(
      "this node follows another one, which alone writes: open the leader's console",
      "not_leader",
      307,
    );
  }
  logPosition.index = Math.max(logPosition.index, Number(response.headers.get("Engram-Index") ?? 0));
  const text = await response.text();
  const isJson = /\bjson\b/.test(response.headers.get("Content-Type") ?? "");
  if (response.ok) {
    return isJson ? JSON.parse(text) : /** @type {any} */ (text);
  }
  const problem = /** @type {ProblemBody | null} */ (isJson ? JSON.parse(text) : null);
  throw Object.assign(new ApiError(problem?.detail ?? text, problem?.code ?? "", response.status), { body: problem });
}

const URL_LENGTH_MAX = 4000;

/**
 * Return the request for a context: a GET, or a POST if a URL cannot hold the parameters.
 *
 * @param {string[]} path
 * @param {Record<string, any>} parameters
 * @returns {{ parameters: Parameters, method?: string, body?: unknown }}
 */
export function buildContextRequest(path, parameters) {
  const isFlat = Object.values(parameters).every((value) => value === null || typeof value !== "object");
  if (isFlat && buildApiUrl(path, parameters).length <= URL_LENGTH_MAX) return { parameters };
  const { as_of, ...body } = parameters;
  return { parameters: { as_of }, method: "POST", body };
}

/**
 * Return null for a 403 error, and rethrow any other.
 *
 * @param {unknown} error
 */
export function ignoreForbidden(error) {
  if (error instanceof ApiError && error.status === 403) return null;
  throw error;
}

/**
 * Yield server-sent events as they arrive, each with the id from which a new stream can resume.
 *
 * EventSource is not used, because it cannot send the tenant header.
 *
 * @param {string[]} path
 * @param {Parameters} parameters
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<{ id: string, data: string }>}
 */
export async function* streamEvents(path, parameters, signal) {
  const headers = { ...buildHeaders(), Accept: "text/event-stream" };
  const response = await fetchOrThrow(buildApiUrl(path, parameters), { headers, signal });
  if (!response.ok || !response.body) throw new ApiError((await response.json()).detail, "", response.status);
  let text = "";
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader(); // not every browser iterates a stream
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const messages = (text + chunk.value).split("\n\n");
    text = messages.pop() ?? "";
    for (const message of messages) {
      const fields = Object.fromEntries(message.split("\n").map((line) => line.split(/: (.*)/s, 2)));
      if (fields.data) yield { id: fields.id, data: fields.data };
    }
  }
}

/**
 * @param {string} url
 * @param {RequestInit} init
 */
async function fetchOrThrow(url, init) {
  try {
    return await fetch(url, init);
  } catch (error) {
    if (init.signal?.aborted) throw error;
    throw new ApiError("the node does not answer", "unreachable", 0);
  }
}
