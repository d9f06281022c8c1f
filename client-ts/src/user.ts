/** A user: facts and knowledge for all sessions of that user, and the export and deletion of everything. */

import { CALL, checkOptions } from "./arguments.ts";
import { type AsOf, type Call, type CallOptions, identifierOf, idOf } from "./call.ts";
import { DeniedError, UnavailableError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import { isNewId, newId } from "./identifiers.ts";
import { Knowledge, OF_USER } from "./knowledge.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

/** How long a node may be silent during an export. */
const SILENCE_MS = 60_000;

export interface PinOptions extends CallOptions {
  id?: string;
  /** The id of a fact that is erased in the same step. */
  replaces?: string;
}

export const PIN_OPTIONS: readonly string[] = ["id", "replaces", ...CALL];

/** A user, who need not be known yet: the first session, fact or document makes that so. */
export class User {
  readonly id: string;
  /** What is true of the user, in all sessions. */
  readonly knowledge: Knowledge;
  #exchange: Exchange;

  constructor(exchange: Exchange, id: string) {
    this.id = identifierOf("user_id", id);
    this.#exchange = exchange;
    this.knowledge = new Knowledge(exchange, OF_USER, this.id);
  }

  /** Return how much is kept of the user. */
  async view(options: CallOptions = {}): Promise<wire.UserView> {
    options = checkOptions("user.view", options);
    return await this.#exchange.ask({ ...options, route: routes.GET_USER, inside: [this.id] });
  }

  /** Put a fact into every context of the user's sessions, and return its id. The same text again is the same fact. */
  async pin(fact: string, options: PinOptions = {}): Promise<string> {
    options = checkOptions("user.pin", options, PIN_OPTIONS);
    return await pin(this.#exchange, routes.PIN_USER_FACT, this.id, { fact }, options);
  }

  /** Erase a fact of the user, given by its id, its text or as `facts` has it; return whether there was one. */
  async unpin(fact: string | wire.FactView, options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("user.unpin", options);
    const call = { ...options, route: routes.UNPIN_USER_FACT, inside: [this.id] };
    return await unpin(this.#exchange, call, fact, () => this.facts(options));
  }

  /** Return the facts of the user in the order of pinning, without those of single sessions. */
  async facts(options: { as_of?: AsOf } & CallOptions = {}): Promise<wire.FactView[]> {
    options = checkOptions("user.facts", options, ["as_of", ...CALL]);
    const { as_of, ...rest } = options;
    const call = { ...rest, route: routes.LIST_USER_FACTS, inside: [this.id], query: { as_of } };
    return (await this.#exchange.ask<wire.FactList>(call)).facts;
  }

  /**
   * Yield all that is kept of the user as lines of JSON, oldest first, in pieces as they arrive. If the download breaks off, it ends
   * with an `UnavailableError`.
   */
  async *export(options: { after?: number } & CallOptions = {}): AsyncGenerator<Uint8Array, void, undefined> {
    options = checkOptions("user.export", options, ["after", ...CALL]);
    const { after, ...rest } = options;
    const stream = await this.#exchange.open({ ...rest, route: routes.GET_EXPORT, query: { after, user_id: this.id } });
    const next = () =>
      stream.read(SILENCE_MS).catch(() => {
        rest.signal?.throwIfAborted();
        throw new UnavailableError("the export broke off, so it is not whole");
      });
    try {
      for (let piece = await next(); piece; piece = await next()) yield piece;
    } finally {
      stream.close();
    }
  }

  /**
   * Erase all sessions, facts and documents of the user from every file; return what there was. A session that an agent goes on
   * writing to begins anew. It is the user's again only if the agent names the user.
   */
  async forget(options: CallOptions = {}): Promise<wire.UserGone> {
    options = checkOptions("user.forget", options);
    return await this.#exchange.ask({ ...options, route: routes.DELETE_USER, inside: [this.id] });
  }
}

/** Pin a fact to the session or user `owner`, and return its id. */
export async function pin(
  exchange: Exchange,
  route: routes.Route,
  owner: string,
  body: object,
  { id = newId(), replaces, signal, timeoutMs }: PinOptions,
): Promise<string> {
  const call = { route, inside: [owner], body: { ...body, id, replaces }, written: [id], signal, timeoutMs };
  const { headers } = await exchange.settle(call);
  return decodeURIComponent(headers.get("Engram-Fact-Id") ?? id);
}

/** Send `call` with the id of a fact that is given by its id, its text or its view; return whether it was there. */
export async function unpin(
  exchange: Exchange,
  call: Call,
  fact: string | wire.FactView,
  readFacts: () => Promise<wire.FactView[]>,
): Promise<boolean> {
  let id = idOf(fact);
  if (typeof fact === "string" && !isNewId(id)) {
    // A key that may not read can name a fact by its id only.
    const facts = await readFacts().catch((error) => error instanceof DeniedError ? undefined : Promise.reject(error));
    const match = facts?.find((each) => each.id === fact) ?? facts?.find((each) => each.fact === fact);
    if (match) id = match.id;
    else if (facts && /\s/.test(id.trim())) return false; // a text would stay in the log as an id
  }
  return await exchange.delete({ ...call, inside: [...call.inside!, id] });
}
