/** Knowledge: what is true now, what was, and who says so. */

import { CALL, checkOptions, listOf, namesOf, READ } from "./arguments.ts";
import { type AsOf, type CallOptions, idOf, shown, type Time, when } from "./call.ts";
import { EngramError, InvalidError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { newId } from "./identifiers.ts";
import { Pages } from "./pages.ts";
import type { OwnerIds } from "./questions.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

/** Statements that a node accepts in one request. */
const PART_STATEMENTS = 100;

/** A statement as the API has it; its times can be dates. */
export interface Statement extends Omit<wire.NewStatement, "valid_from" | "valid_to"> {
  /** Left out: when its message was said, else now. */
  valid_from?: Time | null;
  /** The first moment at which it is true no more. */
  valid_to?: Time | null;
}

export interface StatementOptions extends Omit<Statement, "relation" | "object">, CallOptions {}

export interface KnowledgeOptions extends CallOptions {
  /** Only statements about this one. The user is `user`. */
  subject?: string;
  as_of?: AsOf;
}

const STATEMENT_FIELDS = namesOf<Omit<Statement, "relation" | "object">>({
  subject: true,
  replaces: true,
  valid_from: true,
  valid_to: true,
  id: true,
  message_id: true,
  session_id: true,
});

const READ_OPTIONS = ["subject", "valid_at", "as_of", ...READ];

/** The routes of the knowledge of a session, or of a user. */
export interface Place {
  state: routes.Route;
  read: routes.Route;
  forget: routes.Route;
}

export const OF_SESSION: Place = { state: routes.STATE_KNOWLEDGE, read: routes.GET_KNOWLEDGE, forget: routes.FORGET_STATEMENT };

export const OF_USER: Place = {
  state: routes.STATE_USER_KNOWLEDGE,
  read: routes.GET_USER_KNOWLEDGE,
  forget: routes.FORGET_USER_STATEMENT,
};

/** What is known in a session, or of a user in all sessions: `session.knowledge`, `user.knowledge`. */
export class Knowledge {
  #exchange: Exchange;
  #place: Place;
  #id: string;
  #claim: { session?: wire.Owner };
  #owner: OwnerIds;

  /** `claim` is the part of a request that gives the owner of a session, which a write may create; `owner` has its ids. */
  constructor(exchange: Exchange, place: Place, id: string, claim: { session?: wire.Owner } = {}, owner: OwnerIds = {}) {
    this.#exchange = exchange;
    this.#place = place;
    this.#id = id;
    this.#claim = claim;
    this.#owner = owner;
  }

  /**
   * State what is true of the user, or of `subject`: `state("lives_in", "Porto")`. The answer names what that ended. Without
   * `replaces`, a warning is logged if several objects are then true.
   */
  async state(relation: string, object: string, options: StatementOptions = {}): Promise<wire.StatementDone> {
    options = checkOptions("knowledge.state", options, [...STATEMENT_FIELDS, ...CALL]);
    const { signal, timeoutMs, ...rest } = options;
    return (await this.stateAll([{ ...rest, relation, object }], { signal, timeoutMs }))[0]!;
  }

  /** State several things, in parts of 100 that count as a whole or not at all. */
  async stateAll(statements: Iterable<Statement>, options: CallOptions = {}): Promise<wire.StatementDone[]> {
    options = checkOptions("knowledge.stateAll", options);
    const wanted = listOf("statements", statements).map(drafted);
    const done: wire.StatementDone[] = [];
    while (done.length < wanted.length) {
      const part = wanted.slice(done.length, done.length + PART_STATEMENTS);
      const body = { statements: part, ...this.#claim };
      const call = { ...options, route: this.#place.state, inside: [this.#id], body, written: part.map((each) => each.id) };
      try {
        done.push(...(await this.#exchange.ask<wire.StatementsDone>(call)).statements);
      } catch (error) {
        if (done.length && error instanceof EngramError) error.message += `; the first ${done.length} statements are written`;
        throw error;
      }
    }
    for (const warning of new Set(done.flatMap((each) => each.warning || []))) this.#exchange.warn(warning);
    return done;
  }

  /** Return what is true now, or was at `valid_at`; with `relation` only about that. */
  async ask(relation?: string, options: KnowledgeOptions & { valid_at?: Time } = {}): Promise<wire.EdgeView[]> {
    options = checkOptions("knowledge.ask", options, ["history", ...READ_OPTIONS]);
    return await this.#read({ ...options, relation });
  }

  /** Return also what is true no more, with the time in which it was, and who says so. */
  async history(relation?: string, options: KnowledgeOptions = {}): Promise<wire.EdgeView[]> {
    options = checkOptions("knowledge.history", options, READ_OPTIONS);
    return await this.#read({ ...options, relation, history: true });
  }

  /**
   * Erase a statement that was never true, and return whether it was there; what it replaced is true again. It takes the id, what
   * `state` returned, or an edge: then all statements that say it are erased.
   */
  async forget(statement: string | wire.StatementDone | wire.EdgeView, options: CallOptions = {}): Promise<boolean> {
    const call = { ...checkOptions("knowledge.forget", options), route: this.#place.forget, owner: this.#owner };
    const sources = (statement as wire.EdgeView | undefined)?.sources;
    const ids = sources?.flatMap((source) => source.statement_id ?? []) ?? [idOf(statement as wire.StatementDone)];
    let found = false;
    for (const id of ids) found = await this.#exchange.delete({ ...call, inside: [this.#id, id] }) || found;
    return found;
  }

  #read({ signal, timeoutMs, ...query }: KnowledgeOptions & { relation?: string; history?: true }): Promise<wire.EdgeView[]> {
    const call = { route: this.#place.read, inside: [this.#id], owner: this.#owner, query, signal, timeoutMs };
    return new Pages(this.#exchange, call, (page: wire.KnowledgeView) => page.edges).all();
  }
}

/** Return a statement as it is sent: with an id, so that a retry counts once. */
function drafted(statement: Statement): wire.NewStatement & { id: string } {
  if (typeof statement !== "object" || statement === null) {
    throw new InvalidError(`a statement is ${shown(statement)}; it takes an object with a relation and an object`);
  }
  checkOptions("a statement", statement, ["relation", "object", ...STATEMENT_FIELDS]);
  const { id, valid_from, valid_to, ...rest } = statement;
  return { ...rest, id: id ?? newId(), valid_from: valid_from && when(valid_from), valid_to: valid_to && when(valid_to) };
}
