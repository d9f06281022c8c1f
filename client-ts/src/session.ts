/** One conversation: what was said in it, and what is remembered of it. */

import { CALL, checkNumber, checkOptions, listOf, nearestName, OWNER_IDS, READ, unknownOptions } from "./arguments.ts";
import { type AsOf, brief, type Call, type CallOptions, identifierOf, idOf, shown, type Time, when } from "./call.ts";
import { batches, type Draft, type Drafted, type Role } from "./drafts.ts";
import { EngramError, InvalidError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { Graph, IN_SESSION } from "./graph.ts";
import { Knowledge, OF_SESSION } from "./knowledge.ts";
import { ifUnwritten, Pages } from "./pages.ts";
import {
  CONTEXT_OPTIONS,
  contextOf,
  type ContextOptions,
  type ModelContext,
  type OwnerIds,
  ownerIdsOf,
  readyFor,
  type Scope,
  SEARCH_OPTIONS,
  searchOf,
  type SearchOptions,
} from "./questions.ts";
import * as routes from "./routes.ts";
import { pin, PIN_OPTIONS, type PinOptions, unpin } from "./user.ts";
import type * as wire from "./wire.ts";

const PAGE = 200;

/** What a message can have besides its text. */
export interface MessageOptions extends CallOptions {
  /** `user` if left out. */
  role?: Role;
  /** Give one if you may have to add the same message again. */
  id?: string;
  name?: string;
  /** When it was said; else now. */
  at?: Time;
  metadata?: wire.NewMessage["metadata"];
  /** Any JSON up to 256 KiB: returned as it is, but neither searched nor counted as tokens. */
  data?: unknown;
}

const MESSAGE_OPTIONS = ["role", "id", "name", "at", "metadata", "data", "timestamp", "tool_calls", "tool_call_id", ...CALL];

export interface ListOptions extends CallOptions {
  order?: "asc" | "desc";
  as_of?: AsOf;
}

/**
 * A conversation. It need not exist: the first message or fact creates it, for its user and agent.
 *
 * Until then it has no messages, and searches and contexts of it are empty, so that an agent's first turn needs no special case. If
 * it was given a user or an agent, every call throws a `ConflictError` when the session belongs to someone else.
 */
export class Session {
  readonly id: string;
  /** What is known in this session alone; what is known of its user is `engram.user(id).knowledge`. */
  readonly knowledge: Knowledge;
  readonly graph: Graph;
  #exchange: Exchange;
  #owner: wire.Owner;
  #ownerIds: OwnerIds;

  /** `owner` is for the session, if a write creates it. */
  constructor(exchange: Exchange, id: string, owner: wire.Owner) {
    this.id = identifierOf("session_id", id);
    this.#exchange = exchange;
    this.#owner = Object.fromEntries(Object.entries(owner).filter(([, value]) => value !== undefined && value !== null));
    this.#ownerIds = ownerIdsOf(owner);
    this.knowledge = new Knowledge(exchange, OF_SESSION, this.id, this.#claim(), this.#ownerIds);
    this.graph = new Graph(exchange, IN_SESSION, [this.id], this.#ownerIds);
  }

  /** Add a message. It is durable, and is found by searches, when this resolves. */
  async add(content: string, options: MessageOptions = {}): Promise<wire.Written> {
    const { signal, timeoutMs, at, role = "user", ...rest } = this.#messageOptions(options);
    if (typeof content !== "string") {
      throw new InvalidError(`content is ${shown(content)}; it takes a text. addAll([...]) takes whole messages`);
    }
    const message = { role, content, ...rest, ...(at === undefined ? {} : { timestamp: when(at) }) };
    return (await this.addAll([message], { signal, timeoutMs }))[0]!;
  }

  /** A node keeps unknown fields of a message, so only those are refused that look like a mistake. */
  #messageOptions(options: MessageOptions): MessageOptions {
    const unknown = unknownOptions(options ?? {}, MESSAGE_OPTIONS);
    const owner = unknown.map((name) => [name, nearestName(name, OWNER_IDS)]).find(([, nearest]) => nearest);
    if (owner) {
      throw new InvalidError(
        `session.add has no option "${owner[0]}"; the session takes it: engram.session(id, { ${owner[1]} })`,
      );
    }
    const fields = unknown.filter((name) => !nearestName(name, MESSAGE_OPTIONS));
    const checked = checkOptions("session.add", options, MESSAGE_OPTIONS, fields);
    for (const name of fields) {
      this.#exchange.warnOnce(
        `session.add has no option ${shown(name)}; it is stored in the message's \`original\` and has no effect`,
      );
    }
    return checked;
  }

  /**
   * Add messages, in order. Up to 500 of them (and 3 MiB) are added together, all or none; more are cut into such parts. Give them
   * ids if you may have to add the same again.
   */
  async addAll(messages: Iterable<Drafted>, options: CallOptions = {}): Promise<wire.Written[]> {
    options = checkOptions("session.addAll", options);
    const written: wire.Written[] = [];
    for (const batch of batches(messages)) {
      try {
        written.push(...await this.#add(batch, options));
      } catch (error) {
        if (written.length && error instanceof EngramError) {
          error.message += `; the first ${written.length} messages are written`;
        }
        throw error;
      }
    }
    return written;
  }

  async #add(batch: Draft[], options: CallOptions): Promise<wire.Written[]> {
    const claim = JSON.stringify(this.#claim()).slice(1, -1);
    const before = this.#exchange.seenIndex;
    const { messages } = await this.#exchange.ask<wire.MessagesDone>({
      ...options,
      route: routes.ADD_MESSAGES,
      inside: [this.id],
      body: `{"messages":[${batch.map((each) => each.json).join()}]${claim && `,${claim}`}}`,
      written: batch.map((each) => each.id),
    });
    const last = messages.at(-1)!;
    if (last.status === "created") this.#exchange.seeNew(last.index, before);
    // A message with a generated id can only be a duplicate of itself, after a retry: so this call created it.
    return messages.map((each, place) => batch[place]!.isNamedHere ? { ...each, status: "created" } : each);
  }

  /** The messages, in the order in which they were written, or with `desc` the other way round. */
  messages(options: ListOptions = {}): Pages<wire.MessageView> {
    options = checkOptions("session.messages", options, ["order", "as_of", "after", ...READ]);
    return this.#list(routes.LIST_MESSAGES, (page: wire.MessageList) => page.messages, options);
  }

  /** Return the last `count` messages, oldest first. */
  async latest(count: number, options: CallOptions = {}): Promise<wire.MessageView[]> {
    options = checkOptions("session.latest", options, ["as_of", "after", ...READ]);
    checkNumber("count", count);
    const found: wire.MessageView[] = [];
    const pages = this.messages({ order: "desc", ...options });
    let cursor: string | null | undefined;
    while (found.length < count && cursor !== null) {
      const page = await pages.page(cursor, { limit: Math.min(PAGE, count - found.length) });
      found.push(...page.items);
      cursor = page.next_cursor;
    }
    return found.reverse();
  }

  /** Return a message. */
  async message(id: string, options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.MessageView> {
    options = checkOptions("session.message", options, ["as_of", ...READ]);
    return await this.#read(routes.GET_MESSAGE, options, id);
  }

  /**
   * Erase a message from every file, and return whether it was there. Its id cannot be used again. It takes the id, or what `add`,
   * `messages` or `search` returned; a hit can be of another session of the same owner.
   */
  async forget(message: string | { id: string; session_id?: string }, options: CallOptions = {}): Promise<boolean> {
    const id = idOf(message);
    const call = { ...checkOptions("session.forget", options), ...this.#call(routes.DELETE_MESSAGE, id) };
    const sessionId = (typeof message === "object" && message.session_id) || this.id;
    if (sessionId === this.id) return await this.#exchange.delete(call);
    const owner = this.#ownerIn("user") ?? this.#ownerIn("agent");
    return await this.#exchange.delete({ ...call, inside: [sessionId, id], owner });
  }

  /** Erase the newest message and return it; undefined when there is none. Concurrent calls get different messages. */
  async pop(options: CallOptions = {}): Promise<wire.MessageView | undefined> {
    options = checkOptions("session.pop", options);
    while (true) {
      const [latest] = await this.latest(1, options);
      if (!latest) return undefined;
      const taken = await this.#exchange.settle<wire.MessageView | undefined>({
        ...options,
        ...this.#call(routes.DELETE_MESSAGE, latest.id),
        headers: { Prefer: "return=representation" },
      });
      if (taken.body) return taken.body;
      if (taken.mayBeOlder) return latest; // that attempt erased it, but its answer was lost
    }
  }

  /** Erase all messages, and return whether there were any. Pinned facts and the owner of the session stay. */
  async clear(options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("session.clear", options);
    return await this.#exchange.delete({ ...options, ...this.#call(routes.DELETE_MESSAGES) });
  }

  /**
   * Put a fact into every context of the session, and return its id. The same text again is the same fact.
   */
  async pin(fact: string, options: PinOptions = {}): Promise<string> {
    options = checkOptions("session.pin", options, PIN_OPTIONS);
    return await pin(this.#exchange, routes.PIN_FACT, this.id, { fact, ...this.#claim() }, options);
  }

  /** Erase a pinned fact, given by its id, its text or as `facts` has it; return whether there was one. */
  async unpin(fact: string | wire.FactView, options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("session.unpin", options);
    return await unpin(this.#exchange, { ...options, ...this.#call(routes.UNPIN_FACT) }, fact, () => this.facts(options));
  }

  /** Return the pinned facts, in the order of pinning. */
  async facts(options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.FactView[]> {
    options = checkOptions("session.facts", options, ["as_of", ...READ]);
    const found = this.#read<wire.FactList>(routes.LIST_FACTS, options);
    return (await found.catch((error) => ifUnwritten(error, { facts: [] }))).facts;
  }

  /** Return the messages that fit a question best, best first. `scope`: also those of all sessions of its agent or user. */
  async search(query: string, options: SearchOptions & { scope?: Scope } = {}): Promise<wire.SearchResults> {
    options = checkOptions("session.search", options, ["scope", ...SEARCH_OPTIONS]);
    const call = searchOf(routes.SEARCH, [this.id], query, options);
    const found = await this.#exchange.ask<wire.SearchResults>({ ...call, owner: this.#ownerIds });
    const owner = this.#ownerIn(options.scope);
    if (found.results.length || !owner) return found;
    const asked = { ...options, ...owner, scope: undefined };
    return await this.#exchange.ask(searchOf(routes.SEARCH_OF_OWNER, [], query, asked)); // the session may not exist yet
  }

  /**
   * Return what a model should know now, in at most `max_tokens`. `query` is what to search memories for, else the last user message.
   * `scope`: memories may also come from all sessions of its agent or user.
   */
  context(
    query: string | undefined,
    options: ContextOptions & { scope?: Scope; format: "openai" | "anthropic" },
  ): Promise<ModelContext>;
  context(query?: string, options?: ContextOptions & { scope?: Scope }): Promise<wire.Context>;
  async context(query?: string, options: ContextOptions & { scope?: Scope } = {}): Promise<wire.Context | ModelContext> {
    options = checkOptions("session.context", options, ["scope", ...CONTEXT_OPTIONS]);
    const call = contextOf(routes.GET_CONTEXT, [this.id], query, options);
    const asked = this.#exchange.ask<wire.Context>({ ...call, owner: this.#ownerIds });
    const found = await asked.catch((error) => ifUnwritten(error, undefined)) ?? await this.#contextBefore(query, options);
    return readyFor(options, found);
  }

  /** The context of a session that does not exist yet: from others of its owner, or empty. */
  async #contextBefore(query: string | undefined, options: ContextOptions & { scope?: Scope }): Promise<wire.Context> {
    const owner = this.#ownerIn(options.scope);
    if (owner) {
      const asked = { ...options, ...owner, scope: undefined };
      return await this.#exchange.ask(contextOf(routes.GET_CONTEXT_OF_OWNER, [], query, asked));
    }
    const system = options.format === "anthropic" ? "" : null;
    return { context: "", tokens: 0, max_tokens: options.max_tokens ?? 8000, sections: [], omitted: [], index: 0, system };
  }

  /** The summaries of the older part of a long conversation. */
  summaries(options: ListOptions = {}): Pages<wire.SummaryView> {
    options = checkOptions("session.summaries", options, ["order", "as_of", ...READ]);
    return this.#list(routes.LIST_SUMMARIES, (page: wire.SummaryList) => page.summaries, options);
  }

  /** Start to summarize the conversation, except its newest messages; return how many messages are summarized. */
  async summarize(options: CallOptions = {}): Promise<number> {
    options = checkOptions("session.summarize", options);
    const call = { ...options, ...this.#call(routes.CONSOLIDATE) };
    return (await this.#exchange.ask<wire.Consolidation>(call)).messages;
  }

  /** The events of the session. `include` can have `vectors`, and `refused`: events that changed nothing. */
  history(options: { include?: readonly string[]; order?: "asc" | "desc" } & CallOptions = {}): Pages<wire.EventView> {
    options = checkOptions("session.history", options, ["include", "order", "types", ...READ]);
    const asked = { ...options, include: listOf("include", options.include ?? []).join() || undefined };
    return this.#list(routes.GET_HISTORY, (page: wire.EventHistory) => page.events, asked);
  }

  /** Return what changed between two moments; with `query` also how the context for it changed. */
  async diff(since: AsOf, until?: AsOf, options: { query?: string } & CallOptions = {}): Promise<wire.DifferenceView> {
    options = checkOptions("session.diff", options, ["query", ...READ]);
    const asked = { ...options, from: since, to: until, query: brief(options.query) };
    return await this.#read(routes.GET_DIFFERENCE, asked);
  }

  /** Return the session's owner, the counts of what it holds, and its pending work. */
  async view(options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.SessionView> {
    options = checkOptions("session.view", options, ["as_of", "preview", ...READ]);
    return await this.#read(routes.GET_SESSION, options);
  }

  /** Open the session to its tenant's shared knowledge, or close it. */
  async setVisibility(visibility: wire.VisibilityWanted["visibility"], options: CallOptions = {}): Promise<void> {
    options = checkOptions("session.setVisibility", options);
    return await this.#exchange.ask({ ...options, ...this.#call(routes.PUT_VISIBILITY), body: { visibility } });
  }

  /** Erase the session with all that is in it, from every file; return whether it was there. */
  async delete(options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("session.delete", options);
    return await this.#exchange.delete({ ...options, ...this.#call(routes.DELETE_SESSION) });
  }

  /** Return a call about this session that the node refuses if the session has another owner. */
  #call(route: routes.Route, ...ids: string[]): Call {
    return { route, inside: [this.id, ...ids], owner: this.#ownerIds };
  }

  #read<T>(route: routes.Route, { signal, timeoutMs, ...query }: object & CallOptions, ...ids: string[]): Promise<T> {
    return this.#exchange.ask({ ...this.#call(route, ...ids), query, signal, timeoutMs });
  }

  #list<P, T>(route: routes.Route, read: (page: P) => T[], options: object & CallOptions): Pages<T> {
    const { signal, timeoutMs, ...query } = options;
    return new Pages(this.#exchange, { ...this.#call(route), query, signal, timeoutMs }, read, true);
  }

  /** The owner whose sessions are in a scope; undefined if the caller did not give this id. */
  #ownerIn(scope: Scope | undefined): OwnerIds | undefined {
    const { user_id, agent_id } = this.#owner;
    if (scope === "user" && user_id) return { user_id };
    if (scope === "agent" && agent_id) return { agent_id };
    return undefined;
  }

  /** The part of a request body that gives the owner, for a write that may create the session. */
  #claim(): { session?: wire.Owner } {
    return Object.keys(this.#owner).length ? { session: this.#owner } : {};
  }
}
