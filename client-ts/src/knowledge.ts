/** Knowledge: current and past statements, with their sources. */

import { CALL_OPTIONS, checkOptions, fieldNames, READ_OPTIONS, toArray } from "./arguments.ts";
import { type AsOf, type CallOptions, extractId, formatTime, formatValue, type OwnerIds, type Time } from "./call.ts";
import { EngramError, InvalidError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import { newId } from "./identifiers.ts";
import { Pages } from "./pagination.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

/** Statements that a node accepts in one request. */
const BATCH_STATEMENTS_MAX = 100;

/** A statement as the API has it; its times can be dates. */
export interface Statement extends Omit<wire.NewStatement, "valid_from" | "valid_to"> {
  /** Defaults to the time of its message, or to now. */
  valid_from?: Time | null;
  /** The first moment at which it is no longer true. */
  valid_to?: Time | null;
}

export interface StatementOptions extends Omit<Statement, "relation" | "object">, CallOptions {}

export interface KnowledgeOptions extends CallOptions {
  /** Only statements about this subject. The user is `user`. */
  subject?: string;
  as_of?: AsOf;
}

const STATEMENT_FIELDS = fieldNames<Omit<Statement, "relation" | "object">>({
  subject: true,
  replaces: true,
  valid_from: true,
  valid_to: true,
  id: true,
  message_id: true,
  session_id: true,
});

const KNOWLEDGE_READ_OPTIONS = ["subject", "valid_at", "as_of", ...READ_OPTIONS];

/** The routes of the knowledge of a session, or of a user. */
export interface KnowledgeRoutes {
  state: routes.Route;
  read: routes.Route;
  forget: routes.Route;
}

export const SESSION_KNOWLEDGE_ROUTES: KnowledgeRoutes = {
  state: routes.STATE_KNOWLEDGE,
  read: routes.GET_KNOWLEDGE,
  forget: routes.FORGET_STATEMENT,
};

export const USER_KNOWLEDGE_ROUTES: KnowledgeRoutes = {
  state: routes.STATE_USER_KNOWLEDGE,
  read: routes.GET_USER_KNOWLEDGE,
  forget: routes.FORGET_USER_STATEMENT,
};

/** What is known in a session, or of a user in all sessions: `session.knowledge`, `user.knowledge`. */
export class Knowledge {
  #transport: Transport;
  #routes: KnowledgeRoutes;
  #id: string;
  #ownerClaim: { session?: wire.Owner };
  #owner: OwnerIds;

  /** `ownerClaim` is the part of a request body that sets the owner if a write creates the session; `owner` has the same ids. */
  constructor(
    transport: Transport,
    knowledgeRoutes: KnowledgeRoutes,
    id: string,
    ownerClaim: { session?: wire.Owner } = {},
    owner: OwnerIds = {},
  ) {
    this.#transport = transport;
    this.#routes = knowledgeRoutes;
    this.#id = id;
    this.#ownerClaim = ownerClaim;
    this.#owner = owner;
  }

  /**
   * State what is true of the user, or of `subject`: `state("lives_in", "Porto")`. The result lists the statements that this ended.
   * Without `replaces`, a warning is logged if several objects are then true.
   */
  async state(relation: string, object: string, options: StatementOptions = {}): Promise<wire.StatementDone> {
    options = checkOptions("knowledge.state", options, [...STATEMENT_FIELDS, ...CALL_OPTIONS]);
    const { signal, timeoutMs, ...rest } = options;
    return (await this.stateAll([{ ...rest, relation, object }], { signal, timeoutMs }))[0]!;
  }

  /** Write several statements, in atomic batches of 100. */
  async stateAll(statements: Iterable<Statement>, options: CallOptions = {}): Promise<wire.StatementDone[]> {
    options = checkOptions("knowledge.stateAll", options);
    const prepared = toArray("statements", statements).map(prepareStatement);
    const results: wire.StatementDone[] = [];
    while (results.length < prepared.length) {
      const batch = prepared.slice(results.length, results.length + BATCH_STATEMENTS_MAX);
      const body = { statements: batch, ...this.#ownerClaim };
      const call = {
        ...options,
        route: this.#routes.state,
        pathParams: [this.#id],
        body,
        writtenIds: batch.map((statement) => statement.id),
      };
      try {
        results.push(...(await this.#transport.request<wire.StatementsDone>(call)).statements);
      } catch (error) {
        if (results.length && error instanceof EngramError) {
          error.message += `; the first ${results.length} statements are written`;
        }
        throw error;
      }
    }
    for (const warning of new Set(results.flatMap((statement) => statement.warning || []))) this.#transport.warn(warning);
    return results;
  }

  /** Return what is true now, or was at `valid_at`; with `relation` only about that. */
  async ask(relation?: string, options: KnowledgeOptions & { valid_at?: Time } = {}): Promise<wire.EdgeView[]> {
    options = checkOptions("knowledge.ask", options, ["history", ...KNOWLEDGE_READ_OPTIONS]);
    return await this.#read({ ...options, relation });
  }

  /** Return current and past statements, with their validity periods and sources. */
  async history(relation?: string, options: KnowledgeOptions = {}): Promise<wire.EdgeView[]> {
    options = checkOptions("knowledge.history", options, KNOWLEDGE_READ_OPTIONS);
    return await this.#read({ ...options, relation, history: true });
  }

  /**
   * Erase a statement that was never true, and return whether it existed; what it replaced is true again. Accepts an id, the result
   * of `state`, or an edge, in which case all statements behind the edge are erased.
   */
  async forget(statement: string | wire.StatementDone | wire.EdgeView, options: CallOptions = {}): Promise<boolean> {
    const call = { ...checkOptions("knowledge.forget", options), route: this.#routes.forget, owner: this.#owner };
    const sources = (statement as wire.EdgeView | undefined)?.sources;
    const ids = sources?.flatMap((source) => source.statement_id ?? []) ?? [extractId(statement as wire.StatementDone)];
    let found = false;
    for (const id of ids) found = await this.#transport.delete({ ...call, pathParams: [this.#id, id] }) || found;
    return found;
  }

  #read({ signal, timeoutMs, ...query }: KnowledgeOptions & { relation?: string; history?: true }): Promise<wire.EdgeView[]> {
    const call = { route: this.#routes.read, pathParams: [this.#id], owner: this.#owner, query, signal, timeoutMs };
    return new Pages(this.#transport, call, (page: wire.KnowledgeView) => page.edges).all();
  }
}

/** Prepare a statement for sending. It gets an id, so that a retry is idempotent. */
function prepareStatement(statement: Statement): wire.NewStatement & { id: string } {
  if (typeof statement !== "object" || statement === null) {
    throw new InvalidError(`a statement is ${formatValue(statement)}; it takes an object with a relation and an object`);
  }
  checkOptions("a statement", statement, ["relation", "object", ...STATEMENT_FIELDS]);
  const { id, valid_from, valid_to, ...rest } = statement;
  return {
    ...rest,
    id: id ?? newId(),
    valid_from: valid_from && formatTime(valid_from),
    valid_to: valid_to && formatTime(valid_to),
  };
}
