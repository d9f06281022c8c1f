/** Sends calls to the nodes of one cluster until one of them has answered. */

import { type Answer, parsed, stranger } from "./answers.ts";
import { type Call, targetOf } from "./call.ts";
import { StrangerError } from "./errors.ts";
import { Nodes } from "./nodes.ts";
import { PATIENCE_MS, Trial } from "./retry.ts";
import { GET_CLUSTER } from "./routes.ts";
import { type Outcome, pause, send, type Stream } from "./transport.ts";
import type { ClusterView } from "./wire.ts";

/** In every answer of a node: the log index of the write, or the one that a read saw. */
const INDEX = "Engram-Index";

/** After this time a retry is logged: most often no node was started. */
const WORTH_A_WARNING_MS = 1_000;

/** What the client was told. */
export interface Settings {
  urls: readonly string[];
  /** Asked before each request, because keys change. */
  headers: () => Promise<Record<string, string>>;
  readHeaders: Record<string, string>;
  timeoutMs: number;
  seesOwnWrites: boolean;
  fetch?: typeof fetch | undefined;
  log: (line: string) => void;
}

/** The outcome of a call. */
export interface Settled<T> {
  body: T;
  headers: Headers;
  /** An earlier attempt, whose answer was lost, may have taken effect already. */
  mayBeOlder: boolean;
}

/** All calls of a client go through this. */
export class Exchange {
  /** The highest log index that a node has returned: later reads see at least that state. */
  seenIndex = 0;
  #settings: Settings;
  #nodes: Nodes;
  #warnings = new Set<string>();

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#nodes = new Nodes(settings.urls);
  }

  warn(warning: string): void {
    this.#settings.log(`engram: ${warning}`);
  }

  /** Log a warning about the program's code, unless this client has logged it before. */
  warnOnce(warning: string): void {
    if (!this.#warnings.has(warning)) this.warn(warning);
    this.#warnings.add(warning);
  }

  /** Return the JSON of an answer. */
  async ask<T>(call: Call): Promise<T> {
    return (await this.settle<T>(call)).body;
  }

  /** Return an answer with its headers. */
  async settle<T>(call: Call): Promise<Settled<T>> {
    const { response, text, node, mayBeOlder } = await this.#answerTo(call, false);
    const body = parsed<T>(text);
    if (text && body === undefined) throw stranger(node, response.status, text);
    return { body: body as T, headers: response.headers, mayBeOlder };
  }

  /** Return whether a delete found something, or an earlier attempt, whose answer was lost, may have. */
  async delete(call: Call): Promise<boolean> {
    const { headers, mayBeOlder } = await this.settle(call);
    return headers.get("Engram-Deleted") !== "false" || mayBeOlder; // older nodes do not send it
  }

  /** Return an answer whose body the caller reads, and closes. */
  async open(call: Call): Promise<Stream> {
    return (await this.#answerTo(call, true)).stream!;
  }

  /**
   * Record the index of an entry that was written after `before` was seen. A lower index means a new log: the data folder was
   * emptied, or an older backup restored. Reads would wait for the old index in vain.
   */
  seeNew(index: number, before: number): void {
    if (index < before) this.seenIndex = index;
  }

  async #answerTo(call: Call, isStream: boolean): Promise<Answer & { stream?: Stream; node: string; mayBeOlder: boolean }> {
    const [method, path, isWrite] = call.route;
    const target = targetOf(call);
    const body = call.body === undefined || typeof call.body === "string" ? call.body : JSON.stringify(call.body);
    const timeoutMs = call.timeoutMs ?? this.#settings.timeoutMs;
    const trial = new Trial(call, this.#nodes, timeoutMs, body?.length ?? 0);
    for (let hasWarned = false;;) {
      const { node } = trial;
      const headers = await this.#headersOf(call, body !== undefined);
      const init = { method, headers, ...(body === undefined ? {} : { body }) };
      const outcome = await this.#send({ url: node + target, init, silenceMs: trial.silenceMs, signal: call.signal, isStream });
      if ("response" in outcome && outcome.response.ok) {
        this.#take(outcome, node, isWrite, isStream);
        return { ...outcome, node, mayBeOlder: trial.mayBeDone };
      }
      const waitMs = await this.#note(trial, outcome, headers, call.signal);
      if (!waitMs) continue;
      if (!hasWarned && (trial.isUnstarted || trial.elapsedMs > WORTH_A_WARNING_MS)) {
        hasWarned = true;
        this.#settings.log(
          `engram: ${method} ${path}: ${node}: ${trial.wordOf(node)}; retrying for up to ${timeoutMs / 1000} s`,
        );
      }
      await pause(waitMs, call.signal);
    }
  }

  #send(request: Parameters<typeof send>[1]): Promise<Outcome> {
    return send(this.#settings.fetch ?? fetch, request);
  }

  /** Record a failed attempt in the trial; return how long to wait before the next. */
  async #note(trial: Trial, outcome: Outcome, headers: Record<string, string>, signal?: AbortSignal): Promise<number> {
    const hasKey = "Authorization" in headers;
    if (!("response" in outcome)) return trial.lose(outcome);
    const { response } = outcome;
    if (response.status !== 307 && response.type !== "opaqueredirect") return trial.refuse(outcome, hasKey);
    const { node } = trial;
    const leader = await this.#leaderOf(response, node, headers, signal);
    if (hasKey && node.startsWith("https:") && leader.startsWith("http:")) {
      throw new StrangerError(`${node} sends writes to ${leader}, which would get the key without TLS: ask that one over TLS`);
    }
    if (!this.#nodes.urls.includes(leader)) {
      throw new StrangerError(`${node} sends writes to ${leader}, which is no node of its cluster`);
    }
    return trial.redirect(leader);
  }

  /**
   * Return the leader that a node redirects to; the node itself if it knows none. Writes, and the key, are sent to members only, so
   * a node that is unknown is looked up in the cluster. Browsers hide the address in a redirect: there the cluster names the leader.
   */
  async #leaderOf(response: Response, node: string, headers: Record<string, string>, signal?: AbortSignal): Promise<string> {
    const location = response.headers.get("Location");
    const told = location ? new URL(location, node).origin : "";
    if (this.#nodes.urls.includes(told)) return told;
    const request = { url: node + GET_CLUSTER[1], init: { method: "GET", headers }, silenceMs: PATIENCE_MS, signal };
    const outcome = await this.#send(request);
    const cluster = "response" in outcome && outcome.response.ok ? parsed<ClusterView>(outcome.text) : undefined;
    const { members = [], leader_id = null } = cluster ?? {};
    const urls = new Map(members.filter((each) => each.http_addr).map((each) => [each.id, `http://${each.http_addr}`]));
    this.#nodes.learn([...urls.values()]);
    return told || (urls.get(leader_id ?? 0) ?? node);
  }

  /** Remember which node answered, and what it has seen. */
  #take({ response, text }: Answer, node: string, isWrite: boolean, isStream: boolean): void {
    const index = response.headers.get(INDEX);
    if (!isStream && !/^\d+$/.test(index ?? "")) throw stranger(node, response.status, text);
    this.#nodes.note(node, isWrite);
    this.seenIndex = Math.max(this.seenIndex, Number(index));
  }

  async #headersOf(call: Call, hasBody: boolean): Promise<Record<string, string>> {
    const headers = await this.#settings.headers();
    if (hasBody) headers["Content-Type"] = "application/json";
    if (!call.route[2]) {
      Object.assign(headers, this.#settings.readHeaders);
      if (this.#settings.seesOwnWrites && this.seenIndex) headers["Engram-Min-Index"] = String(this.seenIndex);
    }
    return Object.assign(headers, call.headers);
  }
}
