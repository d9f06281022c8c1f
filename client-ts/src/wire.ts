// Made from a node's OpenAPI document by tools/client_types.py: change it there.

/** The credentials for a console login. */
export interface Login {
  /** A key, or a token. */
  key: string;
}

/** The process is alive. */
export interface Health {
  status?: "ok";
}

/** The node can serve requests. `waiting`, returned only with `waiting=true`: it can once other nodes are up. */
export interface Ready {
  status: "ready" | "waiting";
  dependencies: Array<DependencyView>;
  /** Of a cluster: its nodes. */
  members?: number;
}

/** The state of one dependency of the node. */
export interface DependencyView {
  name: string;
  ready: boolean;
  /** Without it the node is not ready; else it works with less. */
  required: boolean;
  detail: string;
}

/** The relations of one entity. */
export interface EntityPage {
  entity_name: string;
  related: Array<RelatedView>;
}

/** An entity that another one is related to. */
export interface RelatedView {
  name: string;
  entity_type: "Organization" | "Other" | "Person" | "Place";
  relationship_type: string;
  direction: "Incoming" | "Outgoing";
  valid_from: string;
  valid_to: string | null;
  current: boolean;
}

/** The path from one entity to another: empty if they are the same, null if there is none. */
export interface PathView {
  from: string;
  to: string;
  path: Array<EdgeView> | null;
}

/** A relation between two entities that is or was valid. */
export interface EdgeView {
  from: string;
  relationship_type: string;
  to: string;
  /** Of its first source. */
  id: string | null;
  valid_from: string;
  valid_to: string | null;
  /** Whether it holds at `valid_at`. */
  current: boolean;
  /** `client`: it was stated; `rules`, `model`: found in a message. */
  by: "client" | "model" | "rules";
  sources: Array<Source>;
}

/** The source of an edge: a client's statement, or a message. */
export interface Source {
  /** Forgets it in `DELETE .../knowledge/statements/{statement_id}`. */
  statement_id: string | null;
  /** Null: of all conversations of the user. */
  session_id: string | null;
  message_id: string | null;
  index: number;
  /** When the message was said, else when it was stated. */
  timestamp: string;
  /** The beginning of the message, or its words that say it. */
  quote: string;
}

/** A whole knowledge graph, without pages. */
export interface KnowledgeExport {
  /** `global`: of all shared sessions. */
  session_id: string;
  entities: Array<EntityView>;
  edges: Array<EdgeView>;
}

/** An entity that statements mention. */
export interface EntityView {
  name: string;
  entity_type: "Organization" | "Other" | "Person" | "Place";
  attributes?: Record<string, string>;
}

/** The combined knowledge of all `SharedKnowledge` sessions. */
export interface SharedKnowledgeView {
  entities: Array<EntityView>;
  edges: Array<EdgeView>;
  /** Sessions not read, as there are too many messages. */
  sessions_left_out?: number;
}

/** The sessions that mention an entity. */
export interface EntitySources {
  entity_name: string;
  /** Ids of sessions, sorted. */
  sources: Array<string>;
}

/** Where shared sessions disagree. */
export interface ConflictList {
  conflicts: Array<ConflictView>;
}

/** Different objects for a subject and a relation that can have only one at a time. */
export interface ConflictView {
  from: string;
  relationship_type: string;
  targets: Array<string>;
  statements: Array<EdgeView>;
}

/** A session to create. */
export interface NewSession {
  session_id?: string | null;
  agent_id?: string | null;
  user_id?: string | null;
  /** Your own labels, lists among them; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
}

/** The session's id; with `Prefer: return=representation` all of a `SessionView`. */
export interface SessionMade {
  session_id: string;
  agent_id?: string | null;
  user_id?: string | null;
  metadata?: Record<string, string | number | boolean | Array<unknown> | null>;
  visibility?: "Private" | "Shared";
  created_at?: string;
  updated_at?: string;
  /** Log index of its last change. */
  index?: number;
  counts?: Counts;
  pending?: Work;
  abandoned?: GivenUp;
  /** With `preview`: `title` of the metadata, else the user's first sentence. */
  title?: string | null;
  /** With `preview`: the latest message. */
  last?: LastSaid | null;
}

/** A session. */
export interface SessionView {
  session_id: string;
  agent_id: string | null;
  user_id: string | null;
  metadata: Record<string, string | number | boolean | Array<unknown> | null>;
  visibility: "Private" | "Shared";
  created_at: string;
  updated_at: string;
  /** Log index of its last change. */
  index: number;
  counts: Counts;
  pending: Work;
  abandoned: GivenUp;
  /** With `preview`: `title` of the metadata, else the user's first sentence. */
  title?: string | null;
  /** With `preview`: the latest message. */
  last?: LastSaid | null;
}

/** How much a session holds. */
export interface Counts {
  messages: number;
  facts: number;
  /** Of all its messages. */
  tokens: number;
  summaries: number;
  /** Messages that a summary stands for. */
  summarized_messages: number;
}

/** Messages that wait for background work. */
export interface Work {
  embedding: number;
}

/** Background work that was abandoned; the reason is in the session's history, as `WorkAbandoned`. */
export interface GivenUp {
  /** Messages without vectors. */
  embedding: number;
  /** 1: the conversation could not be summarized. */
  summary: number;
}

/** The latest message of a session, as a preview. */
export interface LastSaid {
  role: "assistant" | "system" | "tool" | "user";
  name: string | null;
  /** Its first 200 characters, in one line. */
  text: string;
  timestamp: string;
}

/** A page of sessions. */
export interface SessionList {
  sessions: Array<SessionView>;
  next_cursor: string | null;
}

/** An overview of a session: sampled messages, and marks for other events. */
export interface Outline {
  messages: number;
  points: Array<OutlinePoint>;
  /** Facts that are pinned, summaries, deletions: of each kind one at most in each part. */
  marks: Array<OutlineMark>;
}

/** A message of a session, and its position. */
export interface OutlinePoint {
  id: string;
  role: "assistant" | "system" | "tool" | "user";
  tokens: number;
  /** How many messages were said before it, deleted ones included. */
  position: number;
  /** Log index at which it was added: a value for `as_of`. */
  index: number;
  timestamp: string;
}

/** Something besides messages that happened to a session. */
export interface OutlineMark {
  kind: "deletion" | "fact" | "summary";
  /** How many messages were said before it, deleted ones included. */
  position: number;
  /** Log index of its event. */
  index: number;
}

/** Who may see what a session contributes to shared knowledge. */
export interface VisibilityWanted {
  /** `SharedKnowledge` or `Private`, in any case. */
  visibility: string;
}

/** A message to append. Without `id` it gets one, which comes back in `Engram-Message-Id`. */
export interface NewMessage {
  role: "assistant" | "system" | "tool" | "user";
  /** Not blank; at most 1 MiB in UTF-8. */
  content: string;
  id?: string | null;
  /** Who speaks, where the role does not say it. */
  name?: string | null;
  /** RFC 3339, with an offset. */
  timestamp?: string | null;
  /** Your own labels, lists among them; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /** Any JSON up to 256 KiB: given back, neither searched nor counted. */
  data?: unknown;
  session?: Owner | null;
}

/**
 * The attributes of the session, if this write creates it. An existing session keeps its attributes; another
 * `user_id` or `agent_id` than its own is a conflict.
 */
export interface Owner {
  user_id?: string | null;
  agent_id?: string | null;
  /** Your own labels, lists among them; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
}

/**
 * A message as the chat APIs of OpenAI and Anthropic take and return them: kept whole, found by its texts. It may
 * have any other field of theirs. A message that is a `NewMessage` is not one of these.
 */
export interface ChatMessage {
  role: "assistant" | "system" | "tool" | "user" | "developer" | "function";
  content?: string | Array<Record<string, unknown>> | null;
  id?: string | null;
  /** Who speaks, where the role does not say it. */
  name?: string | null;
  /** RFC 3339, with an offset. */
  timestamp?: string | null;
  /** Your own labels, lists among them; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /** Any JSON up to 256 KiB: given back, neither searched nor counted. */
  data?: unknown;
  session?: Owner | null;
  tool_calls?: Array<Record<string, unknown>> | null;
  tool_call_id?: string | null;
}

/** Messages to append together: all of them or none. */
export interface NewMessages {
  messages: Array<NewMessage | ChatMessage>;
  session?: Owner | null;
}

/** The results of a batch, in its order. */
export interface MessagesDone {
  messages: Array<Written>;
}

/** The result for one message of a batch. */
export interface Written {
  id: string;
  index: number;
  status: "created" | "duplicate";
}

/** A message. */
export interface MessageView {
  id: string;
  role: "assistant" | "system" | "tool" | "user";
  content: string;
  name: string | null;
  /** The client's time, else `created_at`. */
  timestamp: string;
  created_at: string;
  tokens: number;
  index: number;
  embedding: "abandoned" | "done" | "pending";
  metadata: Record<string, string | number | boolean | Array<unknown> | null>;
  /** JSON that the client attached. */
  data?: unknown;
  /**
   * The message as it was sent, where it said more than `role` and `content`: without `id`, `name`, `timestamp`,
   * `metadata` and `data`, which stand beside.
   */
  original?: unknown;
}

/** A page of messages. */
export interface MessageList {
  messages: Array<MessageView>;
  next_cursor: string | null;
}

/** What changed after one log index, up to another. */
export interface DifferenceView {
  session_id: string;
  from_index: number;
  to_index: number;
  /** When it was; null: before the first entry. */
  from_at: string | null;
  to_at: string | null;
  /** Messages that are not forgotten since. */
  added: Array<MessageView>;
  deleted: Array<Gone>;
  embedded: Array<GotVectors>;
  pinned: Array<FactView>;
  unpinned: Array<Gone>;
  summarized: Array<GotSummary>;
  /** Null: the session did not exist. */
  visibility_before: "Private" | "Shared" | null;
  visibility_after: "Private" | "Shared";
  counts_before: Counts | null;
  counts_after: Counts;
  context?: ContextChange | null;
}

/** A deleted item; its content is erased. */
export interface Gone {
  id: string;
  /** Log index of the deletion. */
  index: number;
}

/** A message that was embedded, for the first time or again. */
export interface GotVectors {
  id: string;
  index: number;
  model: string;
}

/** A pinned fact. */
export interface FactView {
  id: string;
  fact: string;
  tokens: number;
  index: number;
  pinned_at: string;
}

/** A summary, and the messages that it replaces in the conversation. */
export interface GotSummary {
  id: string;
  index: number;
  text: string;
  consumed_message_ids: Array<string>;
}

/** How the context for a query changed. */
export interface ContextChange {
  query: string;
  /** The context's text; null: the session did not exist. */
  before: string | null;
  after: string;
  added: Array<Shown>;
  removed: Array<Shown>;
}

/** An item of a context, and where it comes from. */
export interface Shown {
  section: "conversation" | "core" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  id: string;
  /** Empty: it is the user's, whatever the session. */
  session_id: string;
  index: number;
}

/**
 * A context. The budget applies to `context`; `system` and `messages` have the same content in the format of a
 * model's API.
 */
export interface Context {
  context: string;
  tokens: number;
  max_tokens: number;
  sections: Array<Part>;
  omitted: Array<LeftOut>;
  index: number;
  system?: string | null;
  messages?: Array<Turn> | null;
  degraded?: boolean;
  explain?: ContextExplained | null;
}

/** A section of the text. `tokens` counts it within the text; all of them add up to the context's. */
export interface Part {
  name: "conversation" | "core" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  tokens: number;
  items: Array<Item>;
}

/** A piece that is shown, and where it comes from. `tokens` counts its text alone. */
export interface Item {
  id: string;
  tokens: number;
  session_id: string;
  index: number;
  timestamp: string;
  since?: string | null;
  role?: "assistant" | "system" | "tool" | "user" | null;
  name?: string | null;
  score?: number | null;
  similarity?: number | null;
  left_out_tokens?: number | null;
  /** Of a note: the message that it comes from. */
  message_id?: string | null;
  /** With `explain`: its first 300 characters. */
  excerpt?: string | null;
}

/** A piece that is not shown. */
export interface LeftOut {
  id: string;
  section: "conversation" | "core" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  tokens: number;
  reason: "budget" | "duplicate" | "threshold" | "unpaired";
  /** With `explain`: log index that it is known from. */
  index?: number | null;
  /** With `explain`: its first 300 characters. */
  excerpt?: string | null;
}

/** One message in the form that a model's API takes. */
export interface Turn {
  role: string;
  content: string | Array<Record<string, unknown>> | null;
  name?: string | null;
  tool_calls?: Array<Record<string, unknown>> | null;
  tool_call_id?: string | null;
  function_call?: Record<string, unknown> | null;
  refusal?: string | null;
  audio?: Record<string, unknown> | null;
  reasoning_content?: string | null;
  reasoning?: string | null;
  reasoning_details?: Array<Record<string, unknown>> | null;
}

/** How a context came about. */
export interface ContextExplained {
  /** The query that memories are searched by; null: there is none. */
  query: string | null;
  /** Best first. */
  candidates: Array<CandidateExplained>;
  search: ScopeExplained | null;
  /** `read` of the session, `search`, `pack`. */
  took_ms: Record<string, number>;
}

/** A message that the search offered as a memory. */
export interface CandidateExplained {
  id: string;
  session_id: string;
  role?: "assistant" | "system" | "tool" | "user" | null;
  timestamp?: string | null;
  index?: number | null;
  /** Its first 300 characters. */
  excerpt?: string;
  /**
   * `memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; `repeats`: a
   * shown message says the same; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question
   * (`fit`); `top_k`: there are as many memories as asked for; `budget`: it did not fit.
   */
  outcome: "asked" | "budget" | "conversation" | "memory" | "repeats" | "threshold" | "top_k" | "unrelated";
  /**
   * Why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to
   * `anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the
   * user said it after `anchor`, and it resembles that; `time`: it is of the time that the question names;
   * `previous_conversation`: it is the end of the user's previous one.
   */
  reason?: "answer" | "ending" | "follow_up" | "later" | "match" | "previous_conversation" | "request" | "time";
  anchor?: MessageReference | null;
  /** What it costs as a memory, its line included. */
  tokens: number;
  /** Of the budget, when all was packed. */
  tokens_left: number;
  score: number;
  /**
   * How much it has to do with the question, by meaning and by the rare words that both have: below 1 hardly
   * anything, above 3 surely something; null if it was not among the best hits.
   */
  fit?: number | null;
  search: HitExplained | null;
}

/** A message of some session. */
export interface MessageReference {
  id: string;
  session_id: string;
}

/** The reasons for the rank of a hit. */
export interface HitExplained {
  /** 1: the best of the rows that fit the filter. */
  rank: number;
  /** Cosine of query and text; null without vectors. */
  similarity: number | null;
  /**
   * BM25 of the message (`row`), what its reply lends it (`reply`), what it gains or loses by the turns of `talk`
   * around it, BM25 of its `episode`.
   */
  evidence: Record<string, number>;
  /**
   * What each stage adds to `total`, in deviations: the fused `lexical` and `dense` scores, then the cues, 0 where
   * the query or the message gives none; of the first ten also what the `reranker` adds, if there is one.
   */
  lifts: Record<string, number>;
  /** Their sum; `score` is its logistic. */
  total: number;
}

/** What was searched, and what became of it. */
export interface ScopeExplained {
  /** Searched together; all statistics are of them. */
  sessions: number;
  /** That they hold. */
  messages: number;
  /** Messages that do not fit the filter. */
  filtered_out: number;
  /** Messages that fit it, but are not among the best. */
  beyond_top_k: number;
  /** Of the best, those left out for their score. */
  below_min_score: number;
  /**
   * `embed` by a remote embedder, `choose` of sessions, `load` of indexes, `filter`, `rank`, `fetch` of texts,
   * `rerank`.
   */
  took_ms: Record<string, number>;
  /** Of the best, those that `relevant_only` left out. */
  not_relevant?: number;
  /** Not searched, as the scope is too wide. */
  sessions_left_out?: number;
  /** That these hold. */
  messages_left_out?: number;
  /** What the others were chosen by: `nearest` messages, then `latest`; or `latest` alone. */
  chosen_by?: "latest" | "nearest" | null;
}

/** The parameters of `GET /context`, and what a URL cannot hold. `user_id` or `agent_id` is needed. */
export interface ContextBody {
  user_id?: string | null;
  agent_id?: string | null;
  /** What to recall. */
  query?: string | null;
  /** The budget; default 8000. */
  max_tokens?: number | null;
  similarity_threshold?: number | null;
  /** Most memories to include. */
  long_term_top_k?: number | null;
  /** RFC 3339, with an offset. */
  now?: string | null;
  today?: boolean | null;
  explain?: boolean | null;
  format?: "anthropic" | "openai" | "text" | null;
  rerank?: boolean | null;
  profile?: boolean | null;
  without?: ContextWithout | null;
  turns?: ContextTurns | null;
}

/** What the caller has already. It is left out before the budget is spent; unknown ids are ignored. */
export interface ContextWithout {
  /** All messages of these sessions. */
  sessions?: Array<string> | null;
  messages?: Array<ExcludedMessage> | null;
  facts?: Array<string> | null;
  statements?: Array<string> | null;
}

/** A message of a session. */
export interface ExcludedMessage {
  session_id: string;
  id: string;
}

/** Asks for memories as whole turns, each a prompt with its final answer. */
export interface ContextTurns {
  /** Most turns to include. */
  count?: number | null;
  /** True: only turns that are clearly related. */
  strict?: boolean | null;
}

/** What to look for, and in whose sessions: `user_id`, `agent_id` or `everybody` is needed. */
export interface OwnersQuery {
  /** Not blank; at most 256 KiB in UTF-8. */
  query: string;
  top_k?: number | null;
  /** What `last week` in the query is relative to; else the clock. */
  now?: string | null;
  filter?: Filter | null;
  min_score?: number | null;
  explain?: boolean | null;
  /** True: also what says the same as a later message, maybe with other numbers. */
  repeats?: boolean | null;
  /** True: without hits that have nothing to do with the query, so there may be none. */
  relevant_only?: boolean | null;
  /** False: without the node's reranker, which takes time. */
  rerank?: boolean | null;
  user_id?: string | null;
  agent_id?: string | null;
  /** All sessions that the key may read. */
  everybody?: boolean | null;
}

/**
 * What a message must be to be found; everything that is given must hold. A comparison has fields and what to
 * compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`, `session_id`, or `metadata.` and a key.
 */
export interface Filter {
  and?: Array<Filter> | null;
  or?: Array<Filter> | null;
  not?: Filter | null;
  /** Equal, and of the same type. */
  eq?: Record<string, string | number | boolean | null> | null;
  /** Not equal; holds also where there is no such key. */
  ne?: Record<string, string | number | boolean | null> | null;
  /** Greater: numbers among numbers, texts among texts. */
  gt?: Record<string, string | number> | null;
  gte?: Record<string, string | number> | null;
  lt?: Record<string, string | number> | null;
  lte?: Record<string, string | number> | null;
  in?: Record<string, Array<unknown>> | null;
  /** A text that has this one in it, case included, or a list that has this item. */
  contains?: Record<string, string | number | boolean> | null;
  /** Later than this. */
  after?: string | null;
  /** Earlier than this. */
  before?: string | null;
  roles?: Array<"assistant" | "system" | "tool" | "user"> | null;
  /** At this time or later. */
  since?: string | null;
  /** The same as `before`. */
  until?: string | null;
  /** Labels that must have these values. */
  metadata?: Record<string, string | number | boolean | null> | null;
}

/** Hits, best first. */
export interface SearchResults {
  results: Array<HitView>;
  /** No vectors could be used: words and time alone decided. */
  degraded?: boolean;
  /** Sessions not searched, as the scope is too wide. */
  sessions_left_out?: number;
  explain?: ScopeExplained | null;
}

/** A message that was found. */
export interface HitView {
  text: string;
  score: number;
  id: string;
  session_id: string;
  role: "assistant" | "system" | "tool" | "user";
  timestamp: string;
  index: number;
  /** How often this was said, maybe with other numbers; the latest is shown. */
  times?: number;
  explain?: HitExplained | null;
}

/** What to look for. */
export interface SearchQuery {
  /** Not blank; at most 256 KiB in UTF-8. */
  query: string;
  top_k?: number | null;
  /** What `last week` in the query is relative to; else the clock. */
  now?: string | null;
  filter?: Filter | null;
  min_score?: number | null;
  explain?: boolean | null;
  /** True: also what says the same as a later message, maybe with other numbers. */
  repeats?: boolean | null;
  /** True: without hits that have nothing to do with the query, so there may be none. */
  relevant_only?: boolean | null;
  /** False: without the node's reranker, which takes time. */
  rerank?: boolean | null;
  scope?: "agent" | "session" | "user" | null;
}

/** What changed in a namespace after one log index, up to another. */
export interface DocumentsDifferenceView {
  namespace: Array<string>;
  from_index: number;
  to_index: number;
  /** When it was; null: before the first entry. */
  from_at: string | null;
  to_at: string | null;
  changed: Array<ChangedDocument>;
  deleted: Array<DeletedDocument>;
}

/** A document that was added, or has another value. */
export interface ChangedDocument {
  key: string;
  index: number;
  /** Null: that version is not kept any more. */
  value: Record<string, unknown> | null;
  /** The version before; null: it did not exist. */
  index_before: number | null;
  /** Null: it did not exist, or is not kept any more. */
  value_before: Record<string, unknown> | null;
}

/** A document that was deleted; what it was is forgotten. */
export interface DeletedDocument {
  /** A hash of its key, as events have it. */
  record: string;
  /** Log index of the deletion. */
  index: number;
}

/** A page of a session's events, in log order or the latest first. */
export interface EventHistory {
  events: Array<EventView>;
  next_cursor: string | null;
  /** The page before this one, in the same order; null: it is the first. */
  previous_cursor?: string | null;
}

/** An event. Its type determines which fields it has. */
export interface EventView {
  /** Log index of its entry. */
  index: number;
  /** Its index among the events of the entry. */
  position: number;
  type: "FactPinned" | "FactUnpinned" | "MessageAppended" | "MessageDeleted" | "MessageEmbedded" | "MessagesSummarized" | "RecordDeleted" | "RecordPut" | "SessionCreated" | "SessionDeleted" | "SessionExpired" | "UserForgotten" | "VisibilityChanged" | "WorkAbandoned";
  at: string;
  /** Empty: it is about a `namespace` of documents, or about what is kept of a user beside the sessions. */
  session_id: string;
  /** The labels of a namespace of documents. */
  namespace?: Array<string>;
  /** With include=refused: it changed nothing. */
  refused?: boolean;
  agent_id?: string;
  user_id?: string;
  message_id?: string;
  fact_id?: string;
  summary_id?: string;
  /** What was summarized. */
  message_ids?: Array<string>;
  role?: "assistant" | "system" | "tool" | "user";
  name?: string;
  text?: string;
  tokens?: number;
  /** The client's own time for a message. */
  occurred_at?: string;
  metadata?: Record<string, string | number | boolean | Array<unknown> | null>;
  /** What the client attached to a message. */
  data?: unknown;
  /** Fields of a message as the client sent them. */
  original?: unknown;
  /** Minutes that `occurred_at` was ahead of UTC. */
  utc_offset_min?: number;
  /** Entry of the message, or of the last one that was summarized; 0: this one. */
  source_index?: number;
  model?: string;
  dimension?: number;
  chunks?: Array<ChunkView>;
  visibility?: "private" | "shared";
  work?: "embedding" | "extraction" | "summary";
  error?: string;
  attempts?: number;
  prompt_version?: string;
  /** Of a record: `knowledge` has what was stated; a document has none. */
  collection?: string;
  /** Of a document or another record. */
  key?: string;
  /** Hash of collection and key: what the deletion of a record has in their place. */
  record?: string;
  /** Of a record; an old one can be missing: it is not kept. */
  value?: Record<string, unknown>;
  /** The parts of the value that a search looks at. */
  paths?: Array<string>;
  expires_at?: string;
  /** The required version; 0: it had to be new. */
  expected_index?: number;
  /** The last entry that changed a session which expired. */
  last_index?: number;
  /** Of a forgotten user: a hash of the id. */
  user_digest?: string;
}

/** The part of a text that a vector stands for: the characters from `start` to before `end`. */
export interface ChunkView {
  start: number;
  end: number;
  /** With include=vectors: float16, little-endian, in Base64. */
  vector?: string;
}

/** The new state of a document. */
export interface NewDocument {
  /** A JSON object of at most 256 KiB. */
  value: Record<string, unknown>;
  /** The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b`; false: none; else all its texts. */
  index?: Array<string> | false | null;
  /** Seconds after which it is forgotten. */
  expires_in_s?: number | null;
  /** The owner of the namespace, if this write creates it. */
  user_id?: string | null;
  agent_id?: string | null;
}

/** A document. */
export interface DocumentView {
  namespace: Array<string>;
  key: string;
  value: Record<string, unknown>;
  /** Its version: the log index of its last change. */
  index: number;
  created_at: string;
  updated_at: string;
  expires_at?: string;
  /** `expires_in_s` of the last put or touch. */
  ttl_s?: number;
}

/** Which documents to find. */
export interface DocumentsQuery {
  /** The first labels; none: every namespace. */
  prefix?: Array<string>;
  /** A question; without one those that changed last. */
  query?: string | null;
  filter?: DocumentFilter | null;
  limit?: number;
  offset?: number;
  /** Leaves out namespaces that have another owner. */
  user_id?: string | null;
  /** Leaves out namespaces that have another owner. */
  agent_id?: string | null;
}

/**
 * What the value of a document must be to be found; everything that is given must hold. A comparison has paths
 * into the value and what to compare them with: any JSON for `eq`, `ne` and `in`.
 */
export interface DocumentFilter {
  and?: Array<DocumentFilter> | null;
  or?: Array<DocumentFilter> | null;
  not?: DocumentFilter | null;
  eq?: Record<string, unknown> | null;
  ne?: Record<string, unknown> | null;
  gt?: Record<string, string | number> | null;
  gte?: Record<string, string | number> | null;
  lt?: Record<string, string | number> | null;
  lte?: Record<string, string | number> | null;
  in?: Record<string, Array<unknown>> | null;
  /** A text with this in it, or a list with this item. */
  contains?: Record<string, unknown> | null;
  /** A text with this in it, ignoring case. */
  icontains?: Record<string, string> | null;
}

/** Documents, best first, or the last changed first. */
export interface DocumentResults {
  results: Array<DocumentHitView>;
  /** Not searched, because there are too many documents. */
  namespaces_left_out?: number;
}

/** A document that was found. */
export interface DocumentHitView {
  namespace: Array<string>;
  key: string;
  value: Record<string, unknown>;
  /** Its version: the log index of its last change. */
  index: number;
  created_at: string;
  updated_at: string;
  expires_at?: string;
  /** `expires_in_s` of the last put or touch. */
  ttl_s?: number;
  /** How well it fits, between 0 and 1; only with a query. */
  score?: number;
}

/** A page of namespaces, in order. */
export interface NamespaceList {
  namespaces: Array<Array<string>>;
  next_cursor: string | null;
}

/** The operations of one request: reads see the state before its writes. */
export interface DocumentOps {
  ops: Array<DocumentOp>;
}

/** One operation of a batch: exactly one field is set. */
export interface DocumentOp {
  get?: DocumentName | null;
  put?: PutOp | null;
  delete?: DeleteOp | null;
  touch?: TouchOp | null;
  search?: DocumentsQuery | null;
  namespaces?: NamespacesQuery | null;
}

/** Identifies a document. */
export interface DocumentName {
  /** 1 to 16 labels without dots. */
  namespace: Array<string>;
  key: string;
  /** Refused with `session_conflict` if the namespace has another owner. */
  user_id?: string | null;
  /** Refused with `session_conflict` if the namespace has another owner. */
  agent_id?: string | null;
}

/** Give a document a value. */
export interface PutOp {
  /** A JSON object of at most 256 KiB. */
  value: Record<string, unknown>;
  /** The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b`; false: none; else all its texts. */
  index?: Array<string> | false | null;
  /** Seconds after which it is forgotten. */
  expires_in_s?: number | null;
  /** The owner of the namespace, if this write creates it. */
  user_id?: string | null;
  agent_id?: string | null;
  /** 1 to 16 labels without dots. */
  namespace: Array<string>;
  key: string;
  /** The required version; 0: it must not exist. */
  if_index?: number | null;
}

/** Forget a document with all its versions. */
export interface DeleteOp {
  /** 1 to 16 labels without dots. */
  namespace: Array<string>;
  key: string;
  /** Refused with `session_conflict` if the namespace has another owner. */
  user_id?: string | null;
  /** Refused with `session_conflict` if the namespace has another owner. */
  agent_id?: string | null;
  /** The required version; 0: it must not exist. */
  if_index?: number | null;
}

/** Give a document that expires a new expiry; its version and `updated_at` stay. */
export interface TouchOp {
  /** 1 to 16 labels without dots. */
  namespace: Array<string>;
  key: string;
  /** Refused with `session_conflict` if the namespace has another owner. */
  user_id?: string | null;
  /** Refused with `session_conflict` if the namespace has another owner. */
  agent_id?: string | null;
  /** Seconds after which it is forgotten. */
  expires_in_s: number;
}

/** Which namespaces to list; `*` stands for any label. */
export interface NamespacesQuery {
  prefix?: Array<string>;
  suffix?: Array<string>;
  /** Cut to so many labels, each once. */
  max_depth?: number | null;
  limit?: number;
  offset?: number;
  /** Leaves out namespaces that have another owner. */
  user_id?: string | null;
  /** Leaves out namespaces that have another owner. */
  agent_id?: string | null;
}

/** The results, in the order of the operations. */
export interface DocumentsDone {
  results: Array<OpResult>;
}

/** The result of one operation. */
export interface OpResult {
  /** Of put and touch: the version; of delete: the log index. */
  index?: number;
  /** Of get; null: there is none. */
  document?: DocumentView | null;
  /** Of search. */
  results?: Array<DocumentHitView>;
  namespaces?: Array<Array<string>>;
  problem?: OpProblem;
}

/** Why an operation was refused. */
export interface OpProblem {
  code: string;
  detail: string;
}

/** Facts of many sessions. */
export interface FoundFacts {
  facts: Array<FoundFact>;
}

/** A pinned fact, and whose it is. */
export interface FoundFact {
  id: string;
  fact: string;
  tokens: number;
  index: number;
  pinned_at: string;
  /** Null: it was kept for the user, not in a conversation. */
  session_id: string | null;
  user_id: string | null;
  agent_id: string | null;
}

/** A fact to pin. */
export interface NewFact {
  /** Not blank; at most 256 KiB in UTF-8. */
  fact: string;
  id?: string | null;
  session?: Owner | null;
  /** Id of the fact that is taken out in the same step; may be that of `id`. */
  replaces?: string | null;
}

/** A session's facts in the order of pinning. */
export interface FactList {
  facts: Array<FactView>;
}

/** Statements to record together: all of them or none. */
export interface NewStatements {
  statements: Array<NewStatement>;
  session?: Owner | null;
}

/** Something that is true, or was: `subject` `relation` `object`, as in `user` `lives_in` `Porto`. */
export interface NewStatement {
  /** Empty or `user`: the user. */
  subject?: string | null;
  relation: string;
  object: string;
  /**
   * There is one object at a time: this one ends what was said before with the same subject and relation. Left out:
   * true for `lives_in`, `works_at`, `works_as`, `named`, `age`, `birthday`, `married_to`, `email`, `phone` and
   * `address`.
   */
  replaces?: boolean | null;
  /** Left out: when its message was said, else now. */
  valid_from?: string | null;
  /** The first moment at which it is no longer true. */
  valid_to?: string | null;
  /** A later statement with the same id corrects this one. */
  id?: string | null;
  /** Its source message. */
  message_id?: string | null;
  /** Of a statement about a user: the session of that message. */
  session_id?: string | null;
}

/** The results, in the order of the statements. */
export interface StatementsDone {
  statements: Array<StatementDone>;
}

/** The result of recording a statement. */
export interface StatementDone {
  id: string;
  index: number;
  status: "changed" | "created" | "duplicate";
  /** Objects that are no longer current. */
  ended: Array<string>;
  /** Other objects of the same subject and relation that are current, too. */
  beside: Array<string>;
  /** `beside` is not empty, and `replaces` was omitted. */
  warning?: string | null;
}

/** The knowledge of a session, as a graph. */
export interface KnowledgeView {
  session_id: string;
  entities: Array<EntityView>;
  edges: Array<EdgeView>;
  next_cursor?: string | null;
}

/** Statements about a user to record together: all of them or none. */
export interface NewUserStatements {
  statements: Array<NewStatement>;
}

/** What is known of a user, whatever the conversation. */
export interface UserKnowledgeView {
  user_id: string;
  entities: Array<EntityView>;
  edges: Array<EdgeView>;
  next_cursor?: string | null;
}

/** A page of notes, the last one recorded first. */
export interface NoteList {
  notes: Array<NoteView>;
  next_cursor: string | null;
}

/** A fact about the user that a model has noted from one message. */
export interface NoteView {
  id: string;
  text: string;
  kind: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  /** The words of the message that say it. */
  quote: string;
  session_id: string;
  message_id: string;
  /** When the message was said. */
  timestamp: string;
  index: number;
  /** Earlier notes that are no longer true because of it. */
  replaces: Array<ReplacedNote>;
  /** Null: the note is current. */
  replaced_by: string | null;
  /** `client`: its text was corrected. */
  by: "client" | "model";
  model: string;
  /** False: the model failed its check, so the note is in no context. */
  trusted: boolean;
}

/** A note that another one has replaced. */
export interface ReplacedNote {
  id: string;
  text: string;
}

/** What to change in a note; omitted fields stay. */
export interface NoteCorrection {
  text?: string;
  kind?: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  /** The earlier note that it replaces; null: none. */
  replaces?: string | null;
}

/** The state of learning for a tenant. */
export interface LearningStatus {
  /** Null: the node has no chat model, and learns nothing. */
  model: string | null;
  check: ModelCheckView | null;
  enabled: boolean;
  instructions: string;
  excluded_kinds: Array<"diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work">;
  tokens_today: number;
  tokens_per_day: number | null;
  /** New ones that wait; only the leader knows. */
  pending_messages: number | null;
  /** Why nothing can be read at the moment; only the leader knows. */
  waiting_for: string | null;
}

/** The result of the model's check. */
export interface ModelCheckView {
  /** `failed`: its notes are listed, but in no context. */
  status: "failed" | "off" | "passed" | "pending";
  /** For missed and wrong notes. */
  points: number | null;
  points_max: number;
}

/** What a tenant wants learned; omitted fields stay. */
export interface LearningSettingsChange {
  enabled?: boolean;
  /** For the model, after its rules. */
  instructions?: string;
  /** Notes of these kinds are not recorded. */
  excluded_kinds?: Array<"diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work">;
}

/** What a request to learn has achieved, and what is left. */
export interface LearningProgress {
  /** Those recorded meanwhile, oldest first; 1 000 at most. */
  notes: Array<NoteView>;
  /** User messages that are still unread: repeat to go on. */
  pending_messages: number;
  /** To read those. */
  estimated_calls: number;
  estimated_tokens: number;
  /** Why nothing can be read at the moment. */
  waiting_for: string | null;
}

/** A question about a user's memory. */
export interface Question {
  question: string;
  /** Of the context that the model reads. */
  max_tokens?: number;
  /** What `last week` is relative to; else the clock. */
  now?: string | null;
}

/** A model's answer from memory. */
export interface AnswerView {
  /** Empty if memory had nothing to read. */
  answer: string;
  /** Whether it has a valid citation; else do not rely on it. */
  supported: boolean;
  citations: Array<CitationView>;
  usage: TokenUsageView;
}

/** Words of the memory that an answer rests on. */
export interface CitationView {
  /** Checked to be in the cited item. */
  quote: string;
  /** Of the context. */
  section: "conversation" | "core" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  /** Of the message, note, fact, statement or summary. */
  id: string;
  /** Null: of all conversations of the user. */
  session_id: string | null;
  /** The message, or the one that a note comes from. */
  message_id: string | null;
  timestamp: string;
}

/** The tokens of a call of the model. */
export interface TokenUsageView {
  input_tokens: number;
  output_tokens: number;
}

/** A question about a session's memory. */
export interface SessionQuestion {
  question: string;
  /** Of the context that the model reads. */
  max_tokens?: number;
  /** What `last week` is relative to; else the clock. */
  now?: string | null;
  /** Whose sessions memories come from. */
  scope?: "agent" | "session" | "user";
}

/** A page of summaries. */
export interface SummaryList {
  summaries: Array<SummaryView>;
  next_cursor: string | null;
}

/** A summary. Its messages can still be listed and found; only the conversation of a context shows it instead. */
export interface SummaryView {
  id: string;
  text: string;
  tokens: number;
  created_at: string;
  created_at_index: number;
  /** The messages it stands for, which follow one another. */
  consumed_message_ids: Array<string>;
  consumed_count: number;
  /** `timestamp` of the first of them. */
  first_timestamp: string;
  last_timestamp: string;
  model: string;
  prompt_version: string;
}

/** How to summarize. */
export interface Consolidate {
  /** Also replace the existing summaries, as after a change of the summarizer. */
  again?: boolean;
}

/** A session is being summarized. */
export interface Consolidation {
  status: "consolidation enqueued";
  /** How many messages are to be summarized, as of now. */
  messages: number;
}

/** The job that runs on this node, or the last one of this kind. */
export interface JobView {
  /** What is done. */
  what: "verify" | "all" | "lancedb" | "projections" | "redis" | null;
  /** None: there was none yet. */
  state: "done" | "failed" | "none" | "running";
  step: string;
  done: number;
  /** Of the step: entries, rows or sessions. */
  total: number;
  started_at: string | null;
  ended_at: string | null;
  /** The log entry that the comparison reached. */
  index: number;
  /** The differences; empty with `done`: everything matches. */
  findings: Array<FindingView>;
  /** What was not compared, and why; errors of unavailable stores. */
  notes: Array<string>;
  /** Why it failed. */
  error: string | null;
}

/** The first key that differs in a read model. */
export interface FindingView {
  projection: "lancedb" | "primary" | "redis";
  /** The read model. */
  model: string;
  session_id: string | null;
  /** The key within the session; empty: the session itself. */
  key: string;
  /** The log entry that set the expected value; 0: no single one. */
  index: number;
  what: string;
}

/** Which projection to drop and rebuild. */
export interface RebuildWanted {
  /** `all`: one after the other, redis only where there is one. */
  what: "all" | "lancedb" | "projections" | "redis";
}

/** The embedder to switch to. The API key of its server belongs in the settings of the nodes, never here. */
export interface ReembedWanted {
  embedder: "builtin" | "minilm" | "multilingual" | "openai";
  /** For `openai`: a model of the server. */
  model?: string | null;
  /** Length of a vector; optional for OpenAI's own models. */
  dimension?: number | null;
  /** For `openai`: another server than OPENAI_BASE_URL, of ENGRAM_EMBEDDER_HOSTS; it is sent no key. */
  base_url?: string | null;
}

/** The progress of a re-embedding, as this node sees it. */
export interface MoveView {
  /** None: no re-embedding since the node started. */
  state: "done" | "none" | "running";
  /** The model for new and re-embedded messages. */
  model: string;
  dimension: number;
  /** Models whose vectors are still stored and searched. */
  others: Array<string>;
  /** Messages with vectors of the model. */
  done: number;
  /** Messages with vectors. */
  total: number;
  /** Messages that the model refuses: they keep their old vectors. */
  refused: number;
  /** Why it is paused; it resumes by itself. */
  error: string | null;
}

/** The result of an import. Events are counted, except those of refused lines. */
export interface Imported {
  /** All lines up to this one were imported or refused. */
  last_line: number;
  /** Lines with events. */
  entries: number;
  /** Events that are new here. */
  recorded: number;
  /** Events that were already here. */
  there: number;
  /** Events of what was deleted here since. */
  forgotten: number;
  /** Vectors of another model, a worker's failures, deletions of what is not here. */
  left_out: number;
  /** Deletions, with `deletions=skip`. */
  unwanted: number;
  /** Lines left out, with `on_conflict=skip`. */
  refused: number;
  /** The first 100 of them. */
  refusals: Array<ImportRefusal>;
  /** The last log entry written; null: none was. */
  index: number | null;
}

/** A line that was left out. */
export interface ImportRefusal {
  line: number;
  session_id: string;
  code: "fact_conflict" | "message_conflict" | "message_deleted" | "session_conflict";
  detail: string;
}

/** Recalls, newest first. */
export interface RecallList {
  recalls: Array<RecallView>;
}

/**
 * A context or a search that this node served. Repeated with `as_of` and `now`, it gives the same result, less
 * what was forgotten.
 */
export interface RecallView {
  /** `X-Request-ID` of the response. */
  request_id: string;
  at: string;
  kind: "context" | "search";
  /** Null: it was asked of a user or an agent. */
  session_id: string | null;
  /** Its first 8 000 characters; null: the user's last message. */
  query: string | null;
  /** The query, or the user's last message if none was sent. */
  meant: string | null;
  /** The other parameters of the request. */
  parameters: Record<string, string | number | boolean | null>;
  /** The log index that it read at: a value for `as_of`. */
  index: number;
  now: string;
  /** Of a context. */
  tokens: number | null;
  /** Pieces of the context, or messages found. */
  results: number;
  took_ms: number;
  /** Null: the node makes no traces. */
  trace_id: string | null;
}

/** A page of the log as it was at `index`. Where `next_cursor` is null, the next events are after `index`. */
export interface EventPage {
  events: Array<EventView>;
  next_cursor: string | null;
  index: number;
}

/** The cluster, as one node knows it. */
export interface ClusterView {
  node_id: number;
  /** Null until the node belongs to one. */
  cluster_id: string | null;
  role: "Candidate" | "Follower" | "Leader" | "Learner";
  /** Null while none is known. */
  leader_id: number | null;
  term: number;
  commit_index: number;
  last_log_index: number;
  /** What reads here see. */
  last_applied_index: number;
  /** A follower that lacks entries up to this one gets a snapshot. */
  base_index: number;
  /** A change of the membership is under way. */
  is_joint: boolean;
  members: Array<ClusterMember>;
  refusals: Array<Refused>;
  digests: DigestsView | null;
  /** Why this node cannot take part, and what to do; null: it can. */
  trouble?: string | null;
  /** The last 20 that this node has seen since it started, the latest first. */
  elections?: Array<ElectionView>;
}

/** A member of the cluster; what only the leader knows is null elsewhere. */
export interface ClusterMember {
  id: number;
  addr: string;
  http_addr: string | null;
  /** Else a learner. */
  voter: boolean;
  /** Up to here its log is the leader's, on its disk. */
  last_log_index: number | null;
  /** The leader heard from it recently. */
  active: boolean | null;
  /** How the leader replicates to it: probe, replicate or snapshot. */
  state: string | null;
  /** Why this node has no connection to it; null: it has one. */
  away?: string | null;
  /** Where it last took digests of its read models; null: not known here. */
  digest_index?: number | null;
  /** Its read models are this node's; null: not known, or the digests are of different indexes. */
  agrees?: boolean | null;
}

/** A node that this one cannot connect to, because one of the two rejects the other. */
export interface Refused {
  node_id: number;
  reason: string;
}

/** What this node's read models were at one index: equal on every node whose digests are of the same index. */
export interface DigestsView {
  index: number;
  /** SHA-256 by the name of the read model. */
  models: Record<string, string>;
}

/** An election whose outcome a node has seen. */
export interface ElectionView {
  term: number;
  leader_id: number;
  /** When it saw that. */
  at: string;
}

/** A node to add, at any address; the other nodes need no configuration for it. */
export interface NewLearner {
  node_id: number;
  /** Its Raft address for the other nodes: host:port. */
  addr: string;
  /** Its address for clients; by default the one it advertises. */
  http_addr?: string | null;
}

/** The new set of voters. */
export interface Membership {
  /** Members already, as voters or learners. */
  members: Array<number>;
  /** Voters left out stay as learners. */
  retain?: boolean;
  /** Learners to remove besides. */
  remove?: Array<number>;
}

/** The node to transfer leadership to. */
export interface Transfer {
  /** A voter; by default the most up-to-date one. */
  node_id?: number | null;
}

/** The new leader. */
export interface Transferred {
  leader_id: number;
}

/** Where the log begins for a new follower. */
export interface SnapshotTaken {
  base_index: number;
}

/** A key to create. */
export interface NewKey {
  /** A human-readable label: who uses it. */
  name: string;
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  /** It sees and creates sessions of this user only. */
  user_id?: string | null;
  /** It sees and creates sessions of this agent only. */
  agent_id?: string | null;
  /** It sees and creates only sessions whose ids begin like this. */
  session_prefix?: string | null;
  /** RFC 3339, with an offset. */
  expires_at?: string | null;
}

/** A new key. */
export interface KeyMadeView {
  id: string;
  name: string;
  tenant: string;
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  made_at: string;
  expires_at: string | null;
  revoked: boolean;
  /** The day, UTC; null: never. */
  last_used: string | null;
  /** The key itself: it is not shown again. */
  key: string;
}

/** The keys of a tenant, in order of creation. */
export interface KeyList {
  keys: Array<KeyView>;
}

/** A key, without its secret. */
export interface KeyView {
  id: string;
  name: string;
  tenant: string;
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  made_at: string;
  expires_at: string | null;
  revoked: boolean;
  /** The day, UTC; null: never. */
  last_used: string | null;
}

/** How to rotate a key. */
export interface Rotation {
  /** How long both keys are valid. */
  overlap_s?: number;
}

/** The caller, and what the request's key may do. */
export interface Me {
  /** Open: the node requires no keys. */
  mode: "keyed" | "off" | "open" | "optional";
  tenant: string;
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  key: KeyView | null;
  /** The user that the key or token is limited to. */
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  expires_at: string | null;
}

/** A page of tenants, in order of creation. */
export interface TenantList {
  tenants: Array<TenantView>;
  next_cursor: string | null;
}

/** A tenant, with its usage and its quotas. */
export interface TenantView {
  name: string;
  /** Null for the default tenant. */
  made_at: string | null;
  sessions: number;
  messages: number;
  /** Of the text of its messages, in UTF-8. */
  bytes: number;
  /** Valid keys. */
  keys: number;
  limits: Quotas;
  /** It is closed, and its remaining data is being deleted. */
  deleted: boolean;
}

/** The quotas of a tenant; null: no limit. */
export interface Quotas {
  /** Of each node. */
  requests_per_s?: number | null;
  messages?: number | null;
  /** Of the text of its messages, in UTF-8. */
  bytes?: number | null;
  sessions?: number | null;
  /** Valid keys. */
  keys?: number | null;
}

/** A page of users, in no particular order. */
export interface UserList {
  users: Array<ListedUser>;
  next_cursor: string | null;
}

/** A user in a list. */
export interface ListedUser {
  user_id: string;
}

/** A user. */
export interface UserView {
  user_id: string;
  /** When the first of what is kept was written. */
  created_at: string;
  updated_at: string;
  counts: UserCounts;
}

/** How much is kept of a user. */
export interface UserCounts {
  /** Conversations. */
  sessions: number;
  messages: number;
  /** Those of the user, and those of the sessions. */
  facts: number;
  /** In namespaces that belong to the user. */
  documents: number;
}

/** What was forgotten with a user. */
export interface UserGone {
  /** Ids of the sessions that were ended; 10 000 at most. */
  sessions: Array<string>;
  /** How many sessions were ended. */
  session_count: number;
  /** Namespaces of documents that were deleted, each by its labels; 10 000 at most. */
  namespaces: Array<Array<string>>;
  /** Ids of the keys that were revoked: they were for this user only. */
  keys: Array<string>;
}

/** A fact to keep about a user. */
export interface UserFact {
  /** Not blank; at most 256 KiB in UTF-8. */
  fact: string;
  id?: string | null;
  /** Id of the fact that is taken out in the same step; may be that of `id`. */
  replaces?: string | null;
}

/** What went wrong: RFC 9457 problem details. */
export interface Problem {
  type: string;
  title: string;
  status: number;
  /** Names the field, its value and the limit. */
  detail: string;
  /** Stable: made for programs. */
  code: string;
  request_id: string;
  /** With `not_ready` of GET /ready. */
  dependencies?: Array<DependencyView>;
}
