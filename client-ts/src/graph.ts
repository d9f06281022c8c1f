/** Knowledge as a graph: of one session, or of all shared sessions. */

import { checkOptions, READ_OPTIONS } from "./arguments.ts";
import type { CallOptions, OwnerIds, Time } from "./call.ts";
import { NotFoundError } from "./errors.ts";
import type { Transport } from "./transport.ts";
import * as routes from "./routes.ts";
import type * as wire from "./wire.ts";

export interface GraphOptions extends CallOptions {
  /** The time at which the statements must be true. Defaults to now. */
  valid_at?: Time;
}

const GRAPH_OPTIONS = ["valid_at", "as_of", ...READ_OPTIONS];

/** The routes of a graph. */
export interface GraphRoutes {
  entity: routes.Route;
  path: routes.Route;
  export: routes.Route;
}

export const SESSION_GRAPH_ROUTES: GraphRoutes = {
  entity: routes.GET_ENTITY,
  path: routes.GET_PATH,
  export: routes.EXPORT_KNOWLEDGE,
};

const SHARED_GRAPH_ROUTES: GraphRoutes = {
  entity: routes.GET_SHARED_ENTITY,
  path: routes.GET_SHARED_PATH,
  export: routes.EXPORT_SHARED_KNOWLEDGE,
};

/** Entities and the statements about them: `session.graph`. */
export class Graph {
  #transport: Transport;
  #routes: GraphRoutes;
  #pathParams: readonly string[];
  #owner: OwnerIds;

  constructor(transport: Transport, graphRoutes: GraphRoutes, pathParams: readonly string[], owner: OwnerIds = {}) {
    this.#transport = transport;
    this.#routes = graphRoutes;
    this.#pathParams = pathParams;
    this.#owner = owner;
  }

  /** Return the statements with this entity as subject, then those with it as object; none for an unknown entity. */
  async related(name: string, options: GraphOptions = {}): Promise<wire.RelatedView[]> {
    options = checkOptions("graph.related", options, GRAPH_OPTIONS);
    try {
      return (await readGraph<wire.EntityPage>(
        this.#transport,
        this.#routes.entity,
        [...this.#pathParams, name],
        options,
        this.#owner,
      ))
        .related;
    } catch (error) {
      if (error instanceof NotFoundError && error.code === "entity_not_found") return [];
      throw error;
    }
  }

  /**
   * Return the shortest chain of statements from one entity to another, at most 6; null if there is none. With `direction: "any"`
   * statements are also followed from object to subject.
   */
  async path(from: string, to: string, options: GraphOptions & { direction?: "any" } = {}): Promise<wire.EdgeView[] | null> {
    options = checkOptions("graph.path", options, ["direction", ...GRAPH_OPTIONS]);
    const query = { ...options, from, to };
    return (await readGraph<wire.PathView>(this.#transport, this.#routes.path, this.#pathParams, query, this.#owner)).path;
  }

  /** Return all entities and statements. */
  async export(options: GraphOptions = {}): Promise<wire.KnowledgeExport> {
    options = checkOptions("graph.export", options, ["format", ...GRAPH_OPTIONS]);
    return await readGraph(this.#transport, this.#routes.export, this.#pathParams, options, this.#owner);
  }
}

/** The combined knowledge of all sessions whose visibility is `Shared`: `engram.shared`. */
export class SharedGraph extends Graph {
  #transport: Transport;

  constructor(transport: Transport) {
    super(transport, SHARED_GRAPH_ROUTES, []);
    this.#transport = transport;
  }

  /** Return the whole shared graph. */
  async view(options: GraphOptions = {}): Promise<wire.SharedKnowledgeView> {
    options = checkOptions("shared.view", options, ["valid_at", ...READ_OPTIONS]);
    return await readGraph(this.#transport, routes.GET_SHARED_KNOWLEDGE, [], options);
  }

  /** Return the ids of the sessions that mention an entity. */
  async sources(name: string, options: CallOptions = {}): Promise<string[]> {
    options = checkOptions("shared.sources", options, ["valid_at", ...READ_OPTIONS]);
    return (await readGraph<wire.EntitySources>(this.#transport, routes.GET_ENTITY_SOURCES, [name], options)).sources;
  }

  /** Return the statements on which different users disagree. */
  async conflicts(options: CallOptions = {}): Promise<wire.ConflictView[]> {
    options = checkOptions("shared.conflicts", options, ["valid_at", ...READ_OPTIONS]);
    return (await readGraph<wire.ConflictList>(this.#transport, routes.GET_CONFLICTS, [], options)).conflicts;
  }
}

function readGraph<T>(
  transport: Transport,
  route: routes.Route,
  pathParams: readonly string[],
  options: GraphOptions,
  owner?: OwnerIds,
): Promise<T> {
  const { signal, timeoutMs, ...query } = options;
  return transport.request({ route, pathParams, owner, query, signal, timeoutMs });
}
