/** What is known as a graph: of one session, and of all that are shared. */

import { checkOptions, READ } from "./arguments.ts";
import type { CallOptions, Time } from "./call.ts";
import { NotFoundError } from "./errors.ts";
import type { Exchange } from "./exchange.ts";
import type { OwnerIds } from "./questions.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

export interface GraphOptions extends CallOptions {
  /** What was true at this time; else now. */
  valid_at?: Time;
}

const GRAPH_OPTIONS = ["valid_at", "as_of", ...READ];

/** The routes of a graph. */
export interface Ways {
  entity: routes.Route;
  path: routes.Route;
  export: routes.Route;
}

export const IN_SESSION: Ways = { entity: routes.GET_ENTITY, path: routes.GET_PATH, export: routes.EXPORT_KNOWLEDGE };

const SHARED: Ways = { entity: routes.GET_SHARED_ENTITY, path: routes.GET_SHARED_PATH, export: routes.EXPORT_SHARED_KNOWLEDGE };

/** Names and what is said of them: `session.graph`. */
export class Graph {
  #exchange: Exchange;
  #ways: Ways;
  #inside: readonly string[];
  #owner: OwnerIds;

  constructor(exchange: Exchange, ways: Ways, inside: readonly string[], owner: OwnerIds = {}) {
    this.#exchange = exchange;
    this.#ways = ways;
    this.#inside = inside;
    this.#owner = owner;
  }

  /** Return what is said of a name, and then what names it; nothing if it is not known. */
  async related(name: string, options: GraphOptions = {}): Promise<wire.RelatedView[]> {
    options = checkOptions("graph.related", options, GRAPH_OPTIONS);
    try {
      return (await read<wire.EntityPage>(this.#exchange, this.#ways.entity, [...this.#inside, name], options, this.#owner))
        .related;
    } catch (error) {
      if (error instanceof NotFoundError && error.code === "entity_not_found") return [];
      throw error;
    }
  }

  /**
   * Return the fewest statements that lead from one name to another, at most 6; null if none do. With `direction: "any"` they also
   * lead from objects to subjects.
   */
  async path(from: string, to: string, options: GraphOptions & { direction?: "any" } = {}): Promise<wire.EdgeView[] | null> {
    options = checkOptions("graph.path", options, ["direction", ...GRAPH_OPTIONS]);
    const asked = { ...options, from, to };
    return (await read<wire.PathView>(this.#exchange, this.#ways.path, this.#inside, asked, this.#owner)).path;
  }

  /** Return all names and statements. */
  async export(options: GraphOptions = {}): Promise<wire.KnowledgeExport> {
    options = checkOptions("graph.export", options, ["format", ...GRAPH_OPTIONS]);
    return await read(this.#exchange, this.#ways.export, this.#inside, options, this.#owner);
  }
}

/** What the sessions know together whose visibility is `Shared`: `engram.shared`. */
export class SharedGraph extends Graph {
  #exchange: Exchange;

  constructor(exchange: Exchange) {
    super(exchange, SHARED, []);
    this.#exchange = exchange;
  }

  /** Return all of it. */
  async view(options: GraphOptions = {}): Promise<wire.SharedKnowledgeView> {
    options = checkOptions("shared.view", options, ["valid_at", ...READ]);
    return await read(this.#exchange, routes.GET_SHARED_KNOWLEDGE, [], options);
  }

  /** Return the ids of the sessions that name something. */
  async sources(name: string, options: CallOptions = {}): Promise<string[]> {
    options = checkOptions("shared.sources", options, ["valid_at", ...READ]);
    return (await read<wire.EntitySources>(this.#exchange, routes.GET_ENTITY_SOURCES, [name], options)).sources;
  }

  /** Return of what different users say different things. */
  async conflicts(options: CallOptions = {}): Promise<wire.ConflictView[]> {
    options = checkOptions("shared.conflicts", options, ["valid_at", ...READ]);
    return (await read<wire.ConflictList>(this.#exchange, routes.GET_CONFLICTS, [], options)).conflicts;
  }
}

function read<T>(
  exchange: Exchange,
  route: routes.Route,
  inside: readonly string[],
  options: GraphOptions,
  owner?: OwnerIds,
): Promise<T> {
  const { signal, timeoutMs, ...query } = options;
  return exchange.ask({ route, inside, owner, query, signal, timeoutMs });
}
