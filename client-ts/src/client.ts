/** The client: sessions, and searches and contexts across them. */

import { CALL, checkNoMore, checkOptions, checkType, listOf, OWNER_IDS, READ } from "./arguments.ts";
import { type CallOptions, shown } from "./call.ts";
import { Documents } from "./documents.ts";
import { InvalidError } from "./errors.ts";
import { Events } from "./events.ts";
import { Exchange } from "./exchange.ts";
import { SharedGraph } from "./graph.ts";
import { newId } from "./identifiers.ts";
import { Pages } from "./pages.ts";
import {
  CONTEXT_OPTIONS,
  contextOf,
  type ContextOptions,
  type ModelContext,
  type OwnerIds,
  readyFor,
  SEARCH_OPTIONS,
  searchOf,
  type SearchOptions,
} from "./questions.ts";
import * as routes from "./routes.ts";
import { Session } from "./session.ts";
import { User } from "./user.ts";
import type * as wire from "./wire.ts";

const URL_USUAL = "http://127.0.0.1:3000";

const OWNER_OPTIONS = [...OWNER_IDS, "metadata"];

export interface EngramOptions {
  /** The address of a node, or those of several of a cluster; else ENGRAM_URL, with commas; else http://127.0.0.1:3000. */
  url?: string | URL | readonly string[];
  /** Else ENGRAM_KEY. A function is called for each request, for tokens that expire. */
  key?: string | (() => string | Promise<string>);
  /** Whose memory an operator's key is used for. */
  tenant?: string;
  /** How long a call may take, including retries: 30 000 if left out. */
  timeoutMs?: number;
  /** `linearizable`: reads see every write that any node acknowledged before. */
  consistency?: "local" | "linearizable";
  /** Reads on any node see what this client wrote or read before: true if left out. */
  seesOwnWrites?: boolean;
  /** Your own `fetch`, for proxies and certificate authorities. */
  fetch?: typeof fetch;
  /** Gets warnings, and a line when a call takes more than a second; else `console.warn`. */
  log?: (line: string) => void;
}

/**
 * A client of one node or of one cluster. Create one and reuse it; there is nothing to close.
 *
 * Every call is retried if a node does not answer, is busy, or has no leader; retries never write anything twice.
 */
export class Engram {
  /** What the sessions know together whose visibility is `Shared`. */
  readonly shared: SharedGraph;
  #exchange: Exchange;

  constructor(options?: EngramOptions);
  constructor(url: string | URL | readonly string[] | undefined, options?: Omit<EngramOptions, "url">);
  constructor(first?: EngramOptions | string | URL | readonly string[], second?: EngramOptions) {
    const options = clientOptions(first, second);
    const { consistency = "local", seesOwnWrites = true } = options;
    const url = options.url ?? (environment("ENGRAM_URL") || URL_USUAL);
    this.#exchange = new Exchange({
      urls: typeof url === "string" || url instanceof URL ? String(url).split(",") : listOf("url", url),
      headers: headersOf(options.key || environment("ENGRAM_KEY"), options.tenant),
      readHeaders: consistency === "local" ? {} : { "Engram-Consistency": consistency },
      timeoutMs: options.timeoutMs ?? 30_000,
      seesOwnWrites,
      fetch: options.fetch,
      log: options.log ?? ((line) => console.warn(line)),
    });
    this.shared = new SharedGraph(this.#exchange);
  }

  /** Return a session without sending a request. The first write creates it, for this user and agent, if it does not exist. */
  session(id: string, owner: wire.Owner = {}): Session {
    return new Session(this.#exchange, id, checkOptions("engram.session", owner, OWNER_OPTIONS));
  }

  /** Create a session, with a generated id if none is given. */
  async createSession(options: { session_id?: string } & wire.Owner & CallOptions = {}): Promise<Session> {
    options = checkOptions("engram.createSession", options, ["session_id", ...OWNER_OPTIONS, ...CALL]);
    const { session_id = newId(), signal, timeoutMs, ...owner } = options;
    const body = { session_id, ...owner };
    await this.#exchange.ask({ route: routes.CREATE_SESSION, body, written: [session_id], signal, timeoutMs });
    return this.session(session_id, owner);
  }

  /** The sessions of a user or agent, or all, in the order in which they were created. `prefix` is what their ids begin with. */
  sessions(options: OwnerIds & { prefix?: string; order?: "asc" | "desc" } & CallOptions = {}): Pages<wire.SessionView> {
    options = checkOptions("engram.sessions", options, [...OWNER_IDS, "prefix", "order", "preview", ...READ]);
    const { signal, timeoutMs, ...query } = options;
    return new Pages(
      this.#exchange,
      { route: routes.LIST_SESSIONS, query, signal, timeoutMs },
      (page: wire.SessionList) => page.sessions,
    );
  }

  /** Return the messages that fit a question best, of all sessions of a user, an agent, or both; best first. */
  async search(query: string, options: OwnerIds & SearchOptions = {}): Promise<wire.SearchResults> {
    options = checkOptions("engram.search", options, [...OWNER_IDS, "everybody", ...SEARCH_OPTIONS]);
    return await this.#exchange.ask(searchOf(routes.SEARCH_OF_OWNER, [], query, options));
  }

  /** Return a context from all sessions of a user, an agent, or both, in at most `max_tokens`: for a new conversation. */
  context(
    query: string | undefined,
    options: OwnerIds & ContextOptions & { format: "openai" | "anthropic" },
  ): Promise<ModelContext>;
  context(query?: string, options?: OwnerIds & ContextOptions): Promise<wire.Context>;
  async context(query?: string, options: OwnerIds & ContextOptions = {}): Promise<wire.Context | ModelContext> {
    options = checkOptions("engram.context", options, [...OWNER_IDS, ...CONTEXT_OPTIONS]);
    return readyFor(options, await this.#exchange.ask(contextOf(routes.GET_CONTEXT_OF_OWNER, [], query, options)));
  }

  /**
   * Return the documents of a namespace without sending a request: `engram.documents(["users", "ann"])`. The first write creates the
   * namespace, for this user and agent: it is forgotten with them. Searches and lists may have no labels, for all namespaces.
   */
  documents(namespace: readonly string[] = [], owner: OwnerIds = {}): Documents {
    return new Documents(this.#exchange, namespace, owner);
  }

  /** Return a user without sending a request: facts and knowledge for all sessions of that user, and what is kept. */
  user(id: string, ...extra: never[]): User {
    checkNoMore("engram.user", extra);
    return new User(this.#exchange, id);
  }

  /** Return the ids of the users who have sessions, facts or documents, in no particular order. */
  users(options: CallOptions = {}): Pages<string> {
    const call = { ...checkOptions("engram.users", options), route: routes.LIST_USERS };
    return new Pages(this.#exchange, call, (page: wire.UserList) => page.users.map((user) => user.user_id));
  }

  /**
   * Return the events after a log index, or after the `lastId` of an earlier stream, and then new ones as they happen. `include` can
   * have `vectors`, and `refused`: events that changed nothing.
   */
  events(options: { after?: number | string; session_id?: string; include?: readonly string[] } & CallOptions = {}): Events {
    options = checkOptions("engram.events", options, ["after", "session_id", "include", ...CALL]);
    checkType("after", options.after, "number", "string");
    const { after = 0, session_id, include, signal, timeoutMs } = options;
    return new Events(
      this.#exchange,
      { session_id, include: listOf("include", include ?? []).join() || undefined },
      String(after),
      {
        signal,
        timeoutMs,
      },
    );
  }

  /** Return the state of the node's dependencies. */
  async ready(options: CallOptions = {}): Promise<wire.Ready> {
    return await this.#exchange.ask({ ...checkOptions("engram.ready", options), route: routes.READY });
  }

  /** Return the cluster, as one of its nodes knows it. */
  async cluster(options: CallOptions = {}): Promise<wire.ClusterView> {
    return await this.#exchange.ask({ ...checkOptions("engram.cluster", options), route: routes.GET_CLUSTER });
  }
}

/** Return the checked options of a client. The address may come first, as in Python. */
function clientOptions(first: unknown, second: EngramOptions | undefined): EngramOptions {
  const names = ["key", "tenant", "timeoutMs", "consistency", "seesOwnWrites", "fetch", "log"];
  let options: EngramOptions;
  if (first === undefined || typeof first === "string" || first instanceof URL || Array.isArray(first)) {
    options = { ...checkOptions("new Engram(url)", second, names), url: first };
  } else {
    options = checkOptions("new Engram", first as EngramOptions, ["url", ...names]);
    checkNoMore("new Engram({...})", [second]);
  }
  checkType("key", options.key || undefined, "string", "function");
  checkType("tenant", options.tenant, "string", "number");
  checkType("seesOwnWrites", options.seesOwnWrites, "boolean");
  checkType("fetch", options.fetch, "function");
  checkType("log", options.log, "function");
  const { consistency = "local" } = options;
  if (consistency === "local" || consistency === "linearizable") return options;
  throw new InvalidError(`consistency is ${shown(consistency)}; it takes "local" or "linearizable"`);
}

/** Return what gives the headers of each request. */
function headersOf(key: EngramOptions["key"], tenant: string | undefined): () => Promise<Record<string, string>> {
  if (typeof key === "string") checked("key", key);
  const fixed: Record<string, string> = tenant === undefined ? {} : { "Engram-Tenant": checked("tenant", tenant) };
  return async () => {
    const now = typeof key === "function" ? checked("key", await key()) : key;
    return now ? { ...fixed, Authorization: `Bearer ${now}` } : { ...fixed };
  };
}

/** Return what goes into a header. The error does not repeat it: it may be a secret. */
function checked(name: string, value: string): string {
  if (/^[!-~]+$/.test(value)) return value;
  throw new InvalidError(`${name} has ${value.length} characters; it takes printable ASCII without spaces`);
}

/** Return a variable of the environment, if there is one and it may be read: Deno asks for permission. */
function environment(name: string): string | undefined {
  try {
    return (globalThis as { process?: { env?: Record<string, string> } }).process?.env?.[name];
  } catch {
    return undefined;
  }
}
