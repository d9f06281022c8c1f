// How each kind of memory is corrected and forgotten through the API. The correction of a statement writes the new one
// before it deletes the old one, so a failure in between loses nothing.

import { ApiError, request, requestPages } from "./api.js";
import { formatStatement } from "./format.js";

/** @import { EdgeView, FoundFacts, Item, KnowledgeView, MessageView, NoteList } from "./answers.d.ts" */

/**
 * @typedef {object} Editable
 * @property {string} noun
 * @property {string} text What a correction edits.
 * @property {string} [summary] What is forgotten, if that is more than `text`.
 * @property {string} [fieldLabel]
 * @property {string} [correctionHint]
 * @property {string} [messageId]
 * @property {() => Promise<unknown>} forget
 * @property {boolean} [isPrivate]
 * @property {(text: string) => Promise<unknown>} [correct]
 * @property {{ ids: string[], text: string, forget: () => Promise<unknown> }} [reply] The replies that belong to it.
 * @property {boolean} [mayHaveLateReplies] The node has not searched the whole session for them.
 */

/** A browser fails requests if too many wait at once. */
const PARALLEL_DELETES_MAX = 50;
const ERASED_HINT = "The old text is erased.";

/** @param {string[][]} paths */
async function deleteAll(...paths) {
  while (paths.length) {
    await Promise.all(paths.splice(0, PARALLEL_DELETES_MAX).map((path) => request(path, { method: "DELETE" })));
  }
}

/** Return an id that makes a repeated write harmless. `crypto.randomUUID` is missing on pages without HTTPS. */
function generateId() {
  return `correction-${crypto.getRandomValues(new BigUint64Array(1))[0].toString(36)}`;
}

/**
 * @param {string} noun
 * @returns {never}
 */
function throwGone(noun) {
  throw new ApiError(`this ${noun} no longer exists`, "", 404);
}

/**
 * Return the loader for an item of a context; null if it cannot be changed by itself, like the date or a summary.
 *
 * @param {string} section
 * @param {Item} item
 * @param {string | null} user The user of the context, who owns the items without a session.
 * @returns {(() => Promise<Editable>) | null}
 */
export function findItemLoader(section, { id, index, session_id: session }, user) {
  const owner = session ? ["sessions", session] : ["users", user ?? ""];
  if (["memories", "conversation", "wishes"].includes(section)) return () => loadMessage(session, id);
  if (section === "core") return () => loadFact(owner, id, index);
  if (section === "knowledge") return () => loadStatement(owner, id);
  if (section === "profile") return () => loadNote(owner, id);
  return null;
}

/**
 * @param {string} session
 * @param {string} id
 * @returns {Promise<Editable>}
 */
export async function loadMessage(session, id) {
  const path = ["sessions", session, "messages"];
  const { role, content, version, exchange, recall } = /** @type {Required<MessageView>} */ (
    await request([...path, id], { parameters: { include: "exchange" } })
  );
  return {
    noun: "message",
    text: content,
    messageId: id,
    correctionHint: `${ERASED_HINT} The message keeps its place and its date.`,
    forget: () => deleteAll([...path, id]),
    isPrivate: exchange.is_private && recall !== false, // its label says "not recalled"
    correct: (content) => request([...path, id], { method: "PATCH", body: { content }, version }),
    reply: role === "user" ? await loadReply(path, exchange.replies) : undefined,
    mayHaveLateReplies: role === "user" && !exchange.is_complete,
  };
}

/**
 * @param {string[]} path Of the session's messages.
 * @param {string[]} ids
 * @returns {Promise<Editable["reply"]>}
 */
async function loadReply(path, ids) {
  const lastId = ids.at(-1);
  if (lastId === undefined) return undefined;
  const { content } = /** @type {MessageView} */ (await request([...path, lastId]));
  return { ids, text: content, forget: () => deleteAll(...ids.map((id) => [...path, id])) };
}

/**
 * @param {string[]} owner The path of a user, or of a session.
 * @param {string} id
 * @param {number} index Of the entry that pinned it: a user's projects can have facts with the same id.
 * @returns {Promise<Editable>}
 */
export async function loadFact(owner, id, index) {
  const path = [...owner, "core-memory"];
  const { facts } = /** @type {FoundFacts} */ (
    await (owner[0] === "users" ? request(["core-memory"], { parameters: { user_id: owner[1] } }) : request(path))
  );
  const { fact: text, project } = facts.find((fact) => fact.id === id && fact.index === index) ?? throwGone("fact");
  const parameters = { project };
  return {
    noun: "fact",
    text,
    correctionHint: ERASED_HINT,
    forget: () => request([...path, id], { method: "DELETE", parameters }),
    correct: (fact) => request(path, { method: "PUT", parameters, body: { fact, replaces: id } }),
  };
}

/**
 * @param {string[]} owner
 * @param {string} id
 * @returns {Promise<Editable>}
 */
export async function loadStatement(owner, id) {
  const path = [...owner, "knowledge"];
  /** @type {EdgeView[]} */
  const edges = [];
  const pages = /** @type {AsyncGenerator<KnowledgeView>} */ (requestPages(path, { history: true }));
  for await (const page of pages) edges.push(...page.edges);
  const edge = edges.find(({ sources }) => sources.some((source) => source.statement_id === id)) ??
    throwGone("statement");
  const { from: subject, relationship_type: relation, valid_from, valid_to } = edge;
  // The API does not return `replaces`. Without it, a value that this statement ended would be true again.
  const hasEndedAnother = edges.some((other) =>
    other.from === subject && other.relationship_type === relation && other.valid_to === valid_from
  );
  const replacement = {
    id: generateId(),
    subject,
    relation,
    valid_from,
    valid_to,
    replaces: hasEndedAnother || undefined,
  };
  const forget = () =>
    deleteAll(...edge.sources.flatMap(({ statement_id: id }) => id ? [[...path, "statements", id]] : []));
  return {
    noun: "statement",
    text: edge.to,
    summary: formatStatement(subject, relation, edge.to),
    fieldLabel: formatStatement(subject, relation, ""),
    correctionHint: ERASED_HINT,
    forget,
    async correct(object) {
      await request(path, { method: "POST", body: { statements: [{ ...replacement, object }] } });
      await forget();
    },
  };
}

/**
 * @param {string[]} owner
 * @param {string} id
 * @returns {Promise<Editable>}
 */
export async function loadNote(owner, id) {
  const path = [...owner, "notes"];
  for await (const { notes } of /** @type {AsyncGenerator<NoteList>} */ (requestPages(path, { history: true }))) {
    const note = notes.find((candidate) => candidate.id === id);
    if (!note) continue;
    return {
      noun: "note",
      text: note.text,
      correctionHint: "The message that it comes from stays as it is.",
      forget: () => deleteAll([...path, id]),
      correct: (text) => request([...path, id], { method: "PATCH", body: { text } }),
    };
  }
  throwGone("note");
}
