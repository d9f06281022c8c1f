/** A user: facts and knowledge for all sessions of that user, and the export and deletion of everything. */

import { CALL_OPTIONS, checkOptions } from "./arguments.ts";
import { type ApiCall, type AsOf, type CallOptions, checkIdentifier, extractId } from "./call.ts";
import { DeniedError, UnavailableError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import { isUuid, newId } from "./identifiers.ts";
import { Knowledge, USER_KNOWLEDGE_ROUTES } from "./knowledge.ts";
import {
  ANSWER_OPTIONS,
  type AnswerOptions,
  buildAnswerCall,
  buildLearnCall,
  LEARN_OPTIONS,
  type LearnOptions,
  Notes,
  USER_NOTE_ROUTES,
} from "./learning.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

/** The idle timeout of an export. */
const IDLE_TIMEOUT_MS = 60_000;

export interface PinOptions extends CallOptions {
  id?: string;
  /** The id of a fact that is erased in the same step. */
  replaces?: string;
}

export const PIN_OPTIONS: readonly string[] = ["id", "replaces", ...CALL_OPTIONS];

/** A user, who need not exist yet: the first session, fact or document creates the user. */
export class User {
  readonly id: string;
  /** What is true of the user, in all sessions. */
  readonly knowledge: Knowledge;
  /** What a model has noted about the user, in all sessions. */
  readonly notes: Notes;
  #transport: Transport;

  constructor(transport: Transport, id: string) {
    this.id = checkIdentifier("user_id", id);
    this.#transport = transport;
    this.knowledge = new Knowledge(transport, USER_KNOWLEDGE_ROUTES, this.id);
    this.notes = new Notes(transport, USER_NOTE_ROUTES, this.id);
  }

  /** Return how much is stored for the user. */
  async view(options: CallOptions = {}): Promise<wire.UserView> {
    options = checkOptions("user.view", options);
    return await this.#transport.request({ ...options, route: routes.GET_USER, pathParams: [this.id] });
  }

  /** Put a fact into every context of the user's sessions, and return its id. The same text again is the same fact. */
  async pin(fact: string, options: PinOptions = {}): Promise<string> {
    options = checkOptions("user.pin", options, PIN_OPTIONS);
    return await pinFact(this.#transport, routes.PIN_USER_FACT, this.id, { fact }, options);
  }

  /** Erase a fact of the user, given as an id, a text or a result of `facts`; return whether it existed. */
  async unpin(fact: string | wire.FactView, options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("user.unpin", options);
    const call = { ...options, route: routes.UNPIN_USER_FACT, pathParams: [this.id] };
    return await unpinFact(this.#transport, call, fact, () => this.facts(options));
  }

  /** Return the facts of the user in the order of pinning, without those of single sessions. */
  async facts(options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.FactView[]> {
    options = checkOptions("user.facts", options, ["as_of", ...CALL_OPTIONS]);
    const { as_of, ...rest } = options;
    const call = { ...rest, route: routes.LIST_USER_FACTS, pathParams: [this.id], query: { as_of } };
    return (await this.#transport.request<wire.FactList>(call)).facts;
  }

  /** Have the model read the user's unread messages now, the oldest session first. Repeat it while `pending_messages` is not 0. */
  async learn(options: LearnOptions = {}): Promise<wire.LearningProgress> {
    options = checkOptions("user.learn", options, LEARN_OPTIONS);
    return await this.#transport.request(buildLearnCall(routes.LEARN_USER, this.id, options));
  }

  /** Have the model answer from the user's memory, with checked citations. It is not retried once the model may have been called. */
  async answer(question: string, options: AnswerOptions = {}): Promise<wire.AnswerView> {
    options = checkOptions("user.answer", options, ANSWER_OPTIONS);
    return await this.#transport.request(buildAnswerCall(routes.ANSWER_FOR_USER, this.id, question, options));
  }

  /**
   * Yield all stored data of the user as JSON Lines, oldest first, in chunks as they arrive. Throws `UnavailableError` if the
   * download is interrupted.
   */
  async *export(options: { after?: number } & CallOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    options = checkOptions("user.export", options, ["after", ...CALL_OPTIONS]);
    const { after, ...rest } = options;
    const stream = await this.#transport.openStream({ ...rest, route: routes.GET_EXPORT, query: { after, user_id: this.id } });
    const next = () =>
      stream.read(IDLE_TIMEOUT_MS).catch(() => {
        rest.signal?.throwIfAborted();
        throw new UnavailableError("the export broke off, so it is not whole");
      });
    try {
      for (let chunk = await next(); chunk; chunk = await next()) yield chunk;
    } finally {
      stream.close();
    }
  }

  /**
   * Erase all sessions, facts and documents of the user from every file; return what was erased. If an agent keeps writing to a
   * session, it is recreated, and belongs to the user only if the agent names the user.
   */
  async forget(options: CallOptions = {}): Promise<wire.UserGone> {
    options = checkOptions("user.forget", options);
    return await this.#transport.request({ ...options, route: routes.DELETE_USER, pathParams: [this.id] });
  }
}

/** Pin a fact to the session or user `owner`, and return its id. */
export async function pinFact(
  transport: Transport,
  route: routes.Route,
  owner: string,
  body: object,
  { id = newId(), replaces, signal, timeoutMs }: PinOptions,
): Promise<string> {
  const call = { route, pathParams: [owner], body: { ...body, id, replaces }, writtenIds: [id], signal, timeoutMs };
  const { headers } = await transport.requestWithOutcome(call);
  return decodeURIComponent(headers.get("Engram-Fact-Id") ?? id);
}

/** Send `call` with the id of a fact that is given as an id, a text or a view; return whether the fact existed. */
export async function unpinFact(
  transport: Transport,
  call: ApiCall,
  fact: string | wire.FactView,
  readFacts: () => Promise<wire.FactView[]>,
): Promise<boolean> {
  let id = extractId(fact);
  if (typeof fact === "string" && !isUuid(id)) {
    // A key that may not read can name a fact by its id only.
    const facts = await readFacts().catch((error) => error instanceof DeniedError ? undefined : Promise.reject(error));
    const match = facts?.find((pinned) => pinned.id === fact) ?? facts?.find((pinned) => pinned.fact === fact);
    if (match) id = match.id;
    else if (facts && /\s/.test(id.trim())) return false; // a text would stay in the log as an id
  }
  return await transport.delete({ ...call, pathParams: [...call.pathParams!, id] });
}
