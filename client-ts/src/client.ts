/** The client: sessions, and searches and contexts across them. */

import { CALL_OPTIONS, checkNoExtraArguments, checkOptions, checkType, OWNER_IDS, READ_OPTIONS, toArray } from "./arguments.ts";
import { type CallOptions, formatValue, type OwnerIds } from "./call.ts";
import { Documents } from "./documents.ts";
import { InvalidError } from "./errors.ts";
import { Events } from "./events.ts";
import { Files } from "./files.ts";
import { Transport } from "./transport.ts";
import { SharedGraph } from "./graph.ts";
import { createHeaderProvider } from "./headers.ts";
import { newId } from "./identifiers.ts";
import { Learning } from "./learning.ts";
import { Pages } from "./pagination.ts";
import {
  buildOwnerContextCall,
  buildSearchCall,
  CONTEXT_OPTIONS,
  type OwnerContextOptions,
  SEARCH_OPTIONS,
  type SearchOptions,
} from "./search_context.ts";
import { addContextText, type ContextResult, type MessageHits, toMessageHits } from "./results.ts";
import * as routes from "./routes.ts";
import { Session } from "./session.ts";
import { User } from "./user.ts";
import type * as wire from "./wire.ts";

const DEFAULT_URL = "http://127.0.0.1:3000";

const OWNER_OPTIONS = [...OWNER_IDS, "metadata", "project", "recall"];

export interface EngramOptions {
  /**
   * The URL of a node, or of several nodes of a cluster. Defaults to ENGRAM_URL (comma-separated), then http://127.0.0.1:3000.
   * For a node that Python or the hooks started, give the address of its console, which has its key.
   */
  url?: string | URL | readonly string[];
  /** Defaults to ENGRAM_KEY. A function is called for each request, for tokens that expire. */
  key?: string | (() => string | Promise<string>);
  /** The tenant to use with an operator's key. */
  tenant?: string;
  /** Sent with every request, for example for a proxy that routes by one. */
  headers?: Readonly<Record<string, string>>;
  /** How long a call may take, including retries: 30 000 if left out. */
  timeoutMs?: number;
  /** `linearizable`: reads see every write that any node acknowledged before. */
  consistency?: "local" | "linearizable";
  /** Reads on any node see what this client wrote or read before: true if left out. */
  seesOwnWrites?: boolean;
  /** Your own `fetch`, for proxies and certificate authorities. */
  fetch?: typeof fetch;
  /** Receives warnings, and a line when a call takes more than a second. Defaults to `console.warn`. */
  log?: (line: string) => void;
}

/**
 * A client of one node or of one cluster. Create one and reuse it; there is nothing to close.
 *
 * Every call is retried if a node does not answer, is busy, or has no leader; retries never write anything twice.
 */
export class Engram {
  /** The combined knowledge of all sessions whose visibility is `Shared`. */
  readonly shared: SharedGraph;
  /** The state and settings of the chat model that writes notes. */
  readonly learning: Learning;
  #transport: Transport;

  constructor(options?: EngramOptions);
  constructor(url: string | URL | readonly string[] | undefined, options?: Omit<EngramOptions, "url">);
  constructor(first?: EngramOptions | string | URL | readonly string[], second?: EngramOptions) {
    const options = parseClientOptions(first, second);
    const { consistency = "local", seesOwnWrites = true } = options;
    const url = options.url ?? (readEnv("ENGRAM_URL") || DEFAULT_URL);
    const addresses = (typeof url === "string" || url instanceof URL ? String(url).split(",") : toArray("url", url))
      .map((each) => String(each).trim().split("#key="));
    const folderKey = addresses.find(([, key]) => key)?.[1];
    this.#transport = new Transport({
      urls: addresses.map(([address]) => address!),
      headers: createHeaderProvider(options.key || readEnv("ENGRAM_KEY"), options.tenant, options.headers, folderKey),
      readHeaders: consistency === "local" ? {} : { "Engram-Consistency": consistency },
      timeoutMs: options.timeoutMs ?? 30_000,
      seesOwnWrites,
      fetch: options.fetch,
      log: options.log ?? ((line) => console.warn(line)),
    });
    this.shared = new SharedGraph(this.#transport);
    this.learning = new Learning(this.#transport);
  }

  /** Not a method: a message belongs to a user or a session. Throws an error that names the right call. */
  add(..._: never[]): never {
    throw new InvalidError('engram has no add; call engram.user("ann").add(text), or engram.session(id).add(text)');
  }

  /** Return a session without sending a request. The first write creates it, for this user and agent, if it does not exist. */
  session(id: string, owner: wire.Owner = {}): Session {
    return new Session(this.#transport, id, checkOptions("engram.session", owner, OWNER_OPTIONS));
  }

  /** Create a session, with a generated id if none is given. */
  async createSession(options: { session_id?: string } & wire.Owner & CallOptions = {}): Promise<Session> {
    options = checkOptions("engram.createSession", options, ["session_id", ...OWNER_OPTIONS, ...CALL_OPTIONS]);
    const { session_id = newId(), signal, timeoutMs, ...owner } = options;
    const body = { session_id, ...owner };
    await this.#transport.request({ route: routes.CREATE_SESSION, body, writtenIds: [session_id], signal, timeoutMs });
    return this.session(session_id, owner);
  }

  /** The sessions of a user or agent, or all, in the order in which they were created. `prefix` is what their ids begin with. */
  sessions(options: OwnerIds & { prefix?: string; order?: "asc" | "desc" } & CallOptions = {}): Pages<wire.SessionView> {
    options = checkOptions("engram.sessions", options, [...OWNER_IDS, "prefix", "order", "preview", ...READ_OPTIONS]);
    const { signal, timeoutMs, ...query } = options;
    return new Pages(
      this.#transport,
      { route: routes.LIST_SESSIONS, query, signal, timeoutMs },
      (page: wire.SessionList) => page.sessions,
    );
  }

  /** Search all sessions of a user, an agent, or both; return the most relevant messages, or memories of the given `kinds`. */
  async search(query: string, options: OwnerIds & { project?: string } & SearchOptions = {}): Promise<MessageHits> {
    options = checkOptions("engram.search", options, [...OWNER_IDS, "project", "everybody", ...SEARCH_OPTIONS]);
    return toMessageHits(await this.#transport.request(buildSearchCall(routes.SEARCH_OF_OWNER, [], query, options)));
  }

  /** Return a context from all sessions of a user, an agent, or both, in at most `max_tokens`: for a new conversation. */
  async context(query?: string, options: OwnerContextOptions = {}): Promise<ContextResult> {
    options = checkOptions("engram.context", options, [
      ...OWNER_IDS,
      "project",
      "without",
      "turns",
      "conversation",
      ...CONTEXT_OPTIONS,
    ]);
    return addContextText(await this.#transport.request<wire.Context>(buildOwnerContextCall(query, options)));
  }

  /**
   * Return the documents of a namespace without sending a request: `engram.documents(["users", "ann"])`. The first write creates the
   * namespace, for this user and agent: it is forgotten with them. Searches and lists may have no labels, for all namespaces.
   */
  documents(namespace: readonly string[] = [], owner: OwnerIds = {}): Documents {
    return new Documents(this.#transport, namespace, owner);
  }

  /**
   * Return the files of a user or of a user's `project`, or those that an agent has for all its users, without sending a request. With both ids only
   * `search` works, and covers the files of both.
   */
  files(owner: OwnerIds & { project?: string }): Files {
    return new Files(this.#transport, owner);
  }

  /** Return a user without sending a request: begin with its `add`, `context` and `search`. */
  user(id: string, ...extra: never[]): User {
    checkNoExtraArguments("engram.user", extra);
    return new User(this.#transport, id);
  }

  /** Return the ids of the users who have sessions, facts or documents, in no particular order. */
  users(options: CallOptions = {}): Pages<string> {
    const call = { ...checkOptions("engram.users", options), route: routes.LIST_USERS };
    return new Pages(this.#transport, call, (page: wire.UserList) => page.users.map((user) => user.user_id));
  }

  /**
   * Return the events after a log index, or after the `lastId` of an earlier stream, and then new ones as they happen. `include` can
   * have `vectors`, and `refused`: events that changed nothing.
   */
  events(options: { after?: number | string; session_id?: string; include?: readonly string[] } & CallOptions = {}): Events {
    options = checkOptions("engram.events", options, ["after", "session_id", "include", ...CALL_OPTIONS]);
    checkType("after", options.after, "number", "string");
    const { after = 0, session_id, include, signal, timeoutMs } = options;
    return new Events(
      this.#transport,
      { session_id, include: toArray("include", include ?? []).join() || undefined },
      String(after),
      {
        signal,
        timeoutMs,
      },
    );
  }

  /** Return the state of the node's dependencies. */
  async ready(options: CallOptions = {}): Promise<wire.Ready> {
    return await this.#transport.request({ ...checkOptions("engram.ready", options), route: routes.READY });
  }

  /** Return the cluster, as one of its nodes knows it. */
  async cluster(options: CallOptions = {}): Promise<wire.ClusterView> {
    return await this.#transport.request({ ...checkOptions("engram.cluster", options), route: routes.GET_CLUSTER });
  }
}

/** Return the checked options of a client. The address may come first, as in Python. */
function parseClientOptions(first: unknown, second: EngramOptions | undefined): EngramOptions {
  const names = ["key", "tenant", "headers", "timeoutMs", "consistency", "seesOwnWrites", "fetch", "log"];
  let options: EngramOptions;
  if (first === undefined || typeof first === "string" || first instanceof URL || Array.isArray(first)) {
    options = { ...checkOptions("new Engram(url)", second, names), url: first };
  } else {
    options = checkOptions("new Engram", first as EngramOptions, ["url", ...names]);
    checkNoExtraArguments("new Engram({...})", [second]);
  }
  checkType("key", options.key || undefined, "string", "function");
  checkType("tenant", options.tenant, "string", "number");
  checkType("seesOwnWrites", options.seesOwnWrites, "boolean");
  checkType("fetch", options.fetch, "function");
  checkType("log", options.log, "function");
  const { consistency = "local" } = options;
  if (consistency === "local" || consistency === "linearizable") return options;
  throw new InvalidError(`consistency is ${formatValue(consistency)}; it takes "local" or "linearizable"`);
}

/** Read an environment variable; undefined if it is unset or unreadable (Deno requires a permission). */
function readEnv(name: string): string | undefined {
  try {
    return (globalThis as { process?: { env?: Record<string, string> } }).process?.env?.[name];
  } catch {
    return undefined;
  }
}
