/** Erases the hits of a search that are not messages. */

import { type CallOptions, extractId, formatValue, type OwnerIds } from "./call.ts";
import { ConflictError, InvalidError } from "./errors.ts";
import { Knowledge, SESSION_KNOWLEDGE_ROUTES, USER_KNOWLEDGE_ROUTES } from "./knowledge.ts";
import * as routes from "./routes.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

const OTHER_KINDS: readonly unknown[] = ["facts", "statements", "notes", "files"];

/**
 * Return whether a value is a hit, or a copy of one, whose id is not that of a message. A caller's own object for a message may
 * have a `kind`, too, so an unknown kind counts only together with a score.
 */
export function isHitOfOtherKind(value: unknown): value is wire.HitView {
  const { kind, score } = Object(value);
  return OTHER_KINDS.includes(kind) || (typeof score === "number" && (kind ?? "messages") !== "messages");
}

/** Erase the fact, statement or note of a hit, and return whether it existed. Throws `ConflictError` if it is not `owner`'s. */
export async function forgetOtherKind(
  transport: Transport,
  hit: wire.HitView,
  owner: OwnerIds,
  options: CallOptions,
): Promise<boolean> {
  if (hit.kind === "files") {
    const agentId = hit.source?.user_id ? undefined : hit.source?.agent_id;
    let files = agentId ? `engram.files({ agent_id: ${formatValue(agentId)} })` : "user.files";
    if (hit.source?.project) {
      files = `engram.files({ user_id: ${formatValue(hit.source.user_id)}, project: ${formatValue(hit.source.project)} })`;
    }
    throw new InvalidError(`a passage cannot be erased alone; ${files}.forget(${formatValue(hit.file)}) erases the whole file`);
  }
  const id = extractId(hit);
  if (!OTHER_KINDS.includes(hit.kind)) {
    throw new InvalidError(
      `the hit's kind is ${formatValue(hit.kind)}; this client erases messages, facts, statements and notes`,
    );
  }
  const holder = hit.session_id || hit.source?.user_id;
  if (!holder) throw new InvalidError("the hit has neither session_id nor source.user_id; pass it as search returned it");
  if (!hit.session_id) {
    if ((owner.user_id ?? holder) !== holder) {
      const detail = `the hit is about user ${formatValue(holder)}, not ${formatValue(owner.user_id)}`;
      throw new ConflictError(detail, { code: "session_conflict" });
    }
    owner = {};
  }
  if (hit.kind === "statements") {
    const knowledgeRoutes = hit.session_id ? SESSION_KNOWLEDGE_ROUTES : USER_KNOWLEDGE_ROUTES;
    return await forgetStatement(new Knowledge(transport, knowledgeRoutes, holder, {}, owner), id, options);
  }
  const factRoute = hit.session_id ? routes.UNPIN_FACT : routes.UNPIN_USER_FACT;
  const route = hit.kind === "notes" ? routes.FORGET_SESSION_NOTE : factRoute;
  const query = { project: hit.session_id ? undefined : hit.source?.project };
  return await transport.delete({ ...options, route, pathParams: [holder, id], query, owner });
}

/** Erase a statement with its repeats: they are one hit, and the next one would take its place. */
async function forgetStatement(knowledge: Knowledge, id: string, options: CallOptions): Promise<boolean> {
  const edges = await knowledge.history(undefined, options);
  const edge = edges.find(({ sources }) => sources.some((source) => source.statement_id === id));
  return edge !== undefined && await knowledge.forget(edge, options);
}
