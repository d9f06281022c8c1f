// Made from a node's OpenAPI document by tools/client_types.py: change it there.

/** The credentials for a console login. */
export interface Login {
  /** An API key or a token; after ten wrong ones in a minute the address gets 429 `too_many_tries`. */
  key: string;
}

/** The process is alive. */
export interface Health {
  /** Always `ok`. */
  status?: "ok";
}

/** The node can serve requests. `waiting`, returned only with `waiting=true`: it can once other nodes are up. */
export interface Ready {
  /** `waiting`, only with `waiting=true`: the node lacks nothing but a leader. */
  status: "ready" | "waiting";
  /** One entry per dependency; a 503 has the same list. */
  dependencies: Array<DependencyView>;
  /** In a cluster: the number of its nodes. */
  members?: number;
}

/** The state of one dependency of the node. */
export interface DependencyView {
  /** The name of the dependency. */
  name: string;
  /** Whether it works. */
  ready: boolean;
  /** Whether the node needs it to be ready. */
  required: boolean;
  /** Its state, for people. */
  detail: string;
}

/** The relations of one entity. */
export interface EntityPage {
  /** The name of the entity. */
  entity_name: string;
  /** Outgoing relations first, then incoming ones. */
  related: Array<RelatedView>;
}

/** An entity that another one is related to. */
export interface RelatedView {
  /** The name of the other entity. */
  name: string;
  /** What kind of thing it is. */
  entity_type: "Organization" | "Other" | "Person" | "Place";
  /** The relation, such as `lives_in`. */
  relationship_type: string;
  /** `Outgoing`: the other entity is the object; `Incoming`: it is the subject. */
  direction: "Incoming" | "Outgoing";
  /** When it became true. */
  valid_from: string;
  /** When it stopped being true; null: no end is known. */
  valid_to: string | null;
  /** Whether it is true at `valid_at`. */
  current: boolean;
}

/** The path from one entity to another: empty if they are the same, null if there is none. */
export interface PathView {
  /** The first entity. */
  from: string;
  /** The last entity. */
  to: string;
  /** The fewest edges that connect them, at most 6. */
  path: Array<EdgeView> | null;
}

/** A relation between two entities that is or was valid. */
export interface EdgeView {
  /** The subject. */
  from: string;
  /** The relation, such as `lives_in`. */
  relationship_type: string;
  /** The object. */
  to: string;
  /** The statement id of its first source; null if it was found in a message. */
  id: string | null;
  /** When it became true. */
  valid_from: string;
  /** When it stopped being true; null: no end is known. */
  valid_to: string | null;
  /** Whether it is true at `valid_at`. */
  current: boolean;
  /**
   * `client`: it was stated; `rules`: found in a message; `model`: from a note. The last two are forgotten with
   * their message.
   */
  by: "client" | "model" | "rules";
  /** The statements and messages that say it. */
  sources: Array<Source>;
}

/** The source of an edge: a client's statement, or a message. */
export interface Source {
  /** The id to delete the statement by; null: the source is a message. */
  statement_id: string | null;
  /** Null: it belongs to the user, not to a session. */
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
  /** The session, or `global` for all shared sessions. */
  session_id: string;
  /** The entities that the edges mention. */
  entities: Array<EntityView>;
  /** The statements, as edges between entities. */
  edges: Array<EdgeView>;
}

/** An entity that statements mention. */
export interface EntityView {
  /** The name of the entity. */
  name: string;
  /** What kind of thing it is. */
  entity_type: "Organization" | "Other" | "Person" | "Place";
  /** Always empty. */
  attributes?: Record<string, string>;
}

/** The combined knowledge of all `Shared` sessions. */
export interface SharedKnowledgeView {
  /** The entities that the edges mention. */
  entities: Array<EntityView>;
  /** The statements, as edges between entities. */
  edges: Array<EdgeView>;
  /** Sessions that were not read, because only 200 000 messages are. */
  sessions_left_out?: number;
}

/** The sessions that mention an entity. */
export interface EntitySources {
  /** The name of the entity. */
  entity_name: string;
  /** Ids of sessions, sorted. */
  sources: Array<string>;
}

/** Where shared sessions disagree. */
export interface ConflictList {
  /** One per subject and relation. */
  conflicts: Array<ConflictView>;
}

/** Different objects for a subject and a relation that can have only one at a time. */
export interface ConflictView {
  /** The subject. */
  from: string;
  /** The relation, such as `lives_in`. */
  relationship_type: string;
  /** The different objects. */
  targets: Array<string>;
  /** The statements that disagree. */
  statements: Array<EdgeView>;
}

/** A session to create. */
export interface NewSession {
  /** Default: a generated id. */
  session_id?: string | null;
  /** The agent that owns the session. */
  agent_id?: string | null;
  /** The user who owns the session. */
  user_id?: string | null;
  /** Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /**
   * The project of the chat. It recalls the chats, facts and files of that project, and the user's general facts and
   * files.
   */
  project?: string | null;
  /** False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable. */
  recall?: boolean | null;
}

/** The session's id; with `Prefer: return=representation` all of a `SessionView`. */
export interface SessionMade {
  session_id: string;
  /** The agent that owns the session. */
  agent_id?: string | null;
  /** The user who owns the session. */
  user_id?: string | null;
  /** The client's labels. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null>;
  /** The project of the chat. */
  project?: string | null;
  /** False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable. */
  recall?: boolean;
  /** For `If-Match`: log index of the last change of its metadata, project, `recall` or owner. */
  version?: number;
  /** Whether the shared knowledge may use the session. */
  visibility?: "Private" | "Shared";
  /** When it was created. */
  created_at?: string;
  /**
   * The latest time of any change; an import keeps original times, so it may not advance this, and never sets it
   * back.
   */
  updated_at?: string;
  /** Log index of its last change; it always grows. */
  index?: number;
  /** How much it holds. */
  counts?: Counts;
  /** Background work that is still to do. */
  pending?: Work;
  /** Background work that failed for good. */
  abandoned?: GivenUp;
  /**
   * With `preview`: `title` of the metadata, else the user's first sentence that is no greeting and not private,
   * with secrets masked.
   */
  title?: string | null;
  /** With `preview`: the latest message. */
  last?: LastSaid | null;
}

/** A session. */
export interface SessionView {
  session_id: string;
  /** The agent that owns the session. */
  agent_id: string | null;
  /** The user who owns the session. */
  user_id: string | null;
  /** The client's labels. */
  metadata: Record<string, string | number | boolean | Array<unknown> | null>;
  /** The project of the chat. */
  project: string | null;
  /** False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable. */
  recall: boolean;
  /** For `If-Match`: log index of the last change of its metadata, project, `recall` or owner. */
  version: number;
  /** Whether the shared knowledge may use the session. */
  visibility: "Private" | "Shared";
  /** When it was created. */
  created_at: string;
  /**
   * The latest time of any change; an import keeps original times, so it may not advance this, and never sets it
   * back.
   */
  updated_at: string;
  /** Log index of its last change; it always grows. */
  index: number;
  /** How much it holds. */
  counts: Counts;
  /** Background work that is still to do. */
  pending: Work;
  /** Background work that failed for good. */
  abandoned: GivenUp;
  /**
   * With `preview`: `title` of the metadata, else the user's first sentence that is no greeting and not private,
   * with secrets masked.
   */
  title?: string | null;
  /** With `preview`: the latest message. */
  last?: LastSaid | null;
}

/** How much a session holds. */
export interface Counts {
  /** The number of messages. */
  messages: number;
  /** The number of pinned facts. */
  facts: number;
  /** The tokens of all messages. */
  tokens: number;
  /** The number of summaries. */
  summaries: number;
  /** The messages that summaries cover. */
  summarized_messages: number;
}

/** Messages that wait for background work. */
export interface Work {
  /** Messages that wait for their vectors. */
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
  /** Who wrote the message. */
  role: "assistant" | "system" | "tool" | "user";
  /** The speaker. */
  name: string | null;
  /** Its first 200 characters, in one line. */
  text: string;
  /** When the message was said: the client's time, else when it was stored. */
  timestamp: string;
}

/** A page of sessions. */
export interface SessionList {
  /** The sessions on this page. */
  sessions: Array<SessionView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** An overview of a session: sampled messages, and marks for other events. */
export interface Outline {
  /** The number of messages in the session. */
  messages: number;
  /** At most `parts` messages, evenly spaced. */
  points: Array<OutlinePoint>;
  /** Pinned facts, summaries and deletions: at most one of each kind per part. */
  marks: Array<OutlineMark>;
}

/** A message of a session, and its position. */
export interface OutlinePoint {
  /** The message's id. */
  id: string;
  /** Who wrote the message. */
  role: "assistant" | "system" | "tool" | "user";
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  /** How many messages were said before it, deleted ones included. */
  position: number;
  /** Log index at which it was added: a value for `as_of`. */
  index: number;
  /** When the message was said: the client's time, else when it was stored. */
  timestamp: string;
}

/** Something besides messages that happened to a session. */
export interface OutlineMark {
  /** What happened. */
  kind: "deletion" | "fact" | "summary";
  /** How many messages were said before it, deleted ones included. */
  position: number;
  /** Log index of its event. */
  index: number;
}

/** Who may see what a session contributes to shared knowledge. */
export interface VisibilityWanted {
  /** `Shared` or `Private`, in upper or lower case. */
  visibility: string;
}

/** A message to append. Without `id` it gets one, which comes back in `Engram-Message-Id`. */
export interface NewMessage {
  /** Who wrote the message. */
  role: "assistant" | "system" | "tool" | "user";
  /** Not blank; at most 1 MiB in UTF-8. */
  content: string;
  /** Makes the write idempotent; default: a generated id. */
  id?: string | null;
  /** The speaker, if the role is not enough. */
  name?: string | null;
  /** When it was said, with the user's UTC offset; default: now. */
  timestamp?: string | null;
  /** Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /**
   * Any JSON up to 256 KiB, which is returned but neither searched nor counted as tokens; with it, `content` may be
   * omitted.
   */
  data?: unknown;
  /** The owner and metadata of the session, if this write creates it; in a batch it stands beside `messages`. */
  session?: Owner | null;
  /**
   * True: the message and its reply are recalled only when they are clearly asked for, and feed no note, statement,
   * summary or standing instruction.
   */
  private?: boolean | null;
  /**
   * The id of the earlier message of this session that it answers; never sent to a model. An unknown id is kept and
   * links to nothing.
   */
  reply_to?: string | null;
}

/**
 * The attributes of the session, if this write creates it. An existing session keeps its attributes; another
 * `user_id`, `agent_id`, `project` or `recall` than its own is 409 `session_conflict`, and nothing is written. An
 * omitted one is not compared.
 */
export interface Owner {
  /** The user who owns the session. */
  user_id?: string | null;
  /** The agent that owns the session. */
  agent_id?: string | null;
  /** Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /**
   * The project of the chat. It recalls the chats, facts and files of that project, and the user's general facts and
   * files.
   */
  project?: string | null;
  /** False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable. */
  recall?: boolean | null;
}

/**
 * A message as the chat APIs of OpenAI and Anthropic take and return them: kept whole, found by its texts. It may
 * have any other field of theirs. A message that is a `NewMessage` is not one of these.
 */
export interface ChatMessage {
  /** `developer` is stored as `system`, and `function` as `tool`. */
  role: "assistant" | "system" | "tool" | "user" | "developer" | "function";
  /** A text, or the API's list of parts; null: the message only calls tools. */
  content?: string | Array<Record<string, unknown>> | null;
  /** Makes the write idempotent; default: a generated id. */
  id?: string | null;
  /** The speaker, if the role is not enough. */
  name?: string | null;
  /** When it was said, with the user's UTC offset; default: now. */
  timestamp?: string | null;
  /** Your own labels: texts, numbers, booleans, null, or lists of the first three; at most 64 keys and 16 KiB. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /**
   * Any JSON up to 256 KiB, which is returned but neither searched nor counted as tokens; with it, `content` may be
   * omitted.
   */
  data?: unknown;
  /** The owner and metadata of the session, if this write creates it; in a batch it stands beside `messages`. */
  session?: Owner | null;
  /**
   * True: the message and its reply are recalled only when they are clearly asked for, and feed no note, statement,
   * summary or standing instruction.
   */
  private?: boolean | null;
  /**
   * The id of the earlier message of this session that it answers; never sent to a model. An unknown id is kept and
   * links to nothing.
   */
  reply_to?: string | null;
  /** The tools that the assistant calls. */
  tool_calls?: Array<Record<string, unknown>> | null;
  /** The call that this message is the result of. */
  tool_call_id?: string | null;
}

/** Messages to append together: all of them or none. */
export interface NewMessages {
  /** The messages, 3.5 MiB in all at most. */
  messages: Array<NewMessage | ChatMessage>;
  /** The owner and metadata of the session, if this write creates it. */
  session?: Owner | null;
}

/** The results of a batch, in its order. */
export interface MessagesDone {
  /** One result per message. */
  messages: Array<Written>;
}

/** The result for one message of a batch. */
export interface Written {
  id: string;
  index: number;
  /** `duplicate`: the message was stored before, at `index`. */
  status: "created" | "duplicate";
}

/** A message. */
export interface MessageView {
  id: string;
  /** Who wrote the message. */
  role: "assistant" | "system" | "tool" | "user";
  /** The text that searches look at. */
  content: string;
  /** The speaker. */
  name: string | null;
  /** The client's time with its offset from UTC, else `created_at`. */
  timestamp: string;
  /** When it was stored. */
  created_at: string;
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  index: number;
  /** Whether it has its vectors. */
  embedding: "abandoned" | "done" | "pending";
  /** The client's labels. */
  metadata: Record<string, string | number | boolean | Array<unknown> | null>;
  /** JSON that the client attached. */
  data?: unknown;
  /**
   * The message as it was sent, if it had more than `role` and `content`; without null fields, `id`, `name`,
   * `timestamp`, `metadata`, `data` and `private`.
   */
  original?: unknown;
  /** The app marked it as private, or it repeats or replaces a private message. */
  private?: boolean;
  /** False: no question recalls it. */
  recall?: boolean;
  /** For `If-Match`: log index of its last edit, else its `index`. */
  version: number;
  /** The id of the message that it answers, which may be unknown or erased. */
  reply_to?: string | null;
  /** With include=exchange. */
  exchange?: ExchangeView;
}

/** The replies that belong to a message, and its privacy. */
export interface ExchangeView {
  /** The ids of the answers, tool calls and results, oldest first; one may answer others, too. */
  replies: Array<string>;
  /** False: only the next 2000 messages were searched for replies, and more follow. */
  is_complete: boolean;
  /** The message is marked as private, or belongs to one that is, or was until it was erased. */
  is_private: boolean;
}

/** A page of messages. */
export interface MessageList {
  /** The messages on this page. */
  messages: Array<MessageView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** The message that a conversation is cut back to. */
export interface Rewind {
  /** The id of the message; all later ones are erased. */
  to: string;
  /**
   * If given, that message is erased too, and these are added, with new ids; they may be of a chat API. In place of
   * a private message, each is private unless it has `private: false`.
   */
  replacement?: Array<NewMessage> | null;
  /** True: the messages move to the session `{session_id}.set-aside`, which no chat recalls. */
  keep?: boolean;
}

/** The result of a rewind. */
export interface RewindDone {
  /** How many messages the request erased or set aside, in this or an earlier attempt. */
  erased: number;
  /** One result per message of `replacement`. */
  messages: Array<Written>;
}

/** The chat that an app shows, or its end. */
export interface ShownChat {
  /** Oldest first. */
  messages: Array<ShownMessage>;
  /** The app has earlier messages than these. */
  has_earlier?: boolean;
  /** What the app says of its last question: it is new, or it replaces the one with its id. */
  intent?: "new" | "replace" | null;
  /** For a turn that a client has kept during an outage: how long ago it was. */
  age_ms?: number | null;
  /** How many of the session's last messages to return. */
  latest?: number;
}

/** What is compared of a message that the app shows. */
export interface ShownMessage {
  /** `tool` for every result of a call. */
  role: "assistant" | "system" | "tool" | "user";
  /** Its words, of which the first 20 000 characters count. */
  text?: string;
  /** The app's id. */
  id?: string | null;
  /** The calls that it makes or answers. */
  call_ids?: Array<string>;
  /** Tells two questions apart that differ only in their files, or after those characters. */
  digest?: string | null;
}

/** What makes the session follow the app's chat. */
export interface ChatComparison {
  /** Earlier messages may change this result, so send those, too. */
  needs_earlier: boolean;
  /** The messages to add, in their order. */
  missing: Array<MissingMessage>;
  /** Set if they replace the session's end. */
  rewind: PlannedRewind | null;
  /** Why messages are left out, or the model gets other ones than the app shows. */
  warning: string | null;
  /** The session's last message that is no system message. */
  last_id: string | null;
  /** The session's last messages, oldest first. */
  latest: Array<MessageView>;
}

/** A message that the session lacks. */
export interface MissingMessage {
  /** Its place in the request's `messages`, from 0. */
  position: number;
  /** Fields that replace its own; `id` is always among them. */
  fields: Record<string, unknown>;
  /** Keys to add to its `data`, which later comparisons read. */
  data: Record<string, unknown>;
}

/** The body of a rewind, whose `replacement` is the missing messages. */
export interface PlannedRewind {
  to: string;
  /** False only for an edit that the app has named. */
  keep: boolean;
}

/**
 * What to change of a session, as a JSON merge patch: omitted fields stay, and null removes a label or the
 * project.
 */
export interface SessionChange {
  /** Labels to set or remove; `title` is the chat's title. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /** The project to move the chat to. */
  project?: string | null;
  /** False: other chats recall nothing of it, and nothing is learned from it. It stays listed and searchable. */
  recall?: boolean;
  /** The new owner, without any other field; it needs a key with `forget` that reaches all users. */
  user_id?: string;
}

/** What to change of a message, as a JSON merge patch: omitted fields stay, and null removes a label or the data. */
export interface MessageChange {
  /** The new text, beside which pictures, files and tool calls stay; or all parts, as a chat API has them. */
  content?: string | Array<Record<string, unknown>>;
  /** Labels to set or remove. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null> | null;
  /** The JSON that replaces the attached one. */
  data?: unknown;
  /** True: the message and its replies are recalled only when they are clearly asked for. */
  private?: boolean;
  /** False: the message and its replies stay in their chat, but no question recalls them. */
  recall?: boolean;
}

/** The user whose memory is taken over. */
export interface Merge {
  /** That user, such as a guest who has signed up. */
  from: string;
}

/** What a user has taken over. */
export interface MergeDone {
  /** The number of sessions that were moved. */
  sessions: number;
  /** The files that got another name, since the user had a different file under theirs. */
  renamed_files: Array<RenamedFile>;
  /** Ids of the keys that were revoked: they were for the other user only. */
  keys: Array<string>;
}

/** A file that a merge has renamed. */
export interface RenamedFile {
  /** Its name before. */
  old_name: string;
  /** Its name now. */
  name: string;
  /** The project that it belongs to. */
  project: string | null;
}

/** What changed after one log index, up to another. */
export interface DifferenceView {
  session_id: string;
  /** The log index after which changes are listed. */
  from_index: number;
  /** The last log index that is included. */
  to_index: number;
  /** The time of `from_index`; null: before the first entry. */
  from_at: string | null;
  /** The time of `to_index`. */
  to_at: string | null;
  /** New messages, except those deleted since. */
  added: Array<MessageView>;
  /** Earlier messages that were edited, as they are now. */
  edited: Array<MessageView>;
  /** The session as it is now, if its metadata, project, `recall` or owner last changed in between. */
  updated: SessionView | null;
  /** Deleted messages. */
  deleted: Array<Gone>;
  /** Messages that got vectors. */
  embedded: Array<GotVectors>;
  /** New facts. */
  pinned: Array<FactView>;
  /** Deleted facts. */
  unpinned: Array<Gone>;
  /** New summaries. */
  summarized: Array<GotSummary>;
  /** The visibility at `from_index`; null: the session did not exist. */
  visibility_before: "Private" | "Shared" | null;
  /** The visibility at `to_index`. */
  visibility_after: "Private" | "Shared";
  /** The counts at `from_index`; null: the session did not exist. */
  counts_before: Counts | null;
  /** The counts at `to_index`. */
  counts_after: Counts;
  /** With `query`: how its context changed. */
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
  /** The embedding model. */
  model: string;
}

/** A pinned fact. */
export interface FactView {
  id: string;
  /** The text. */
  fact: string;
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  index: number;
  /** When it was pinned. */
  pinned_at: string;
}

/** A summary, and the messages that it replaces in the conversation. */
export interface GotSummary {
  id: string;
  index: number;
  /** The summary. */
  text: string;
  /** The consecutive messages that it covers. */
  consumed_message_ids: Array<string>;
}

/** How the context for a query changed. */
export interface ContextChange {
  /** The query of the request. */
  query: string;
  /** The context's text at `from_index`; null: the session did not exist. */
  before: string | null;
  /** The context's text at `to_index`. */
  after: string;
  /** Items that only the later context has. */
  added: Array<Shown>;
  /** Items that only the earlier context has. */
  removed: Array<Shown>;
}

/** An item of a context, and where it comes from. */
export interface Shown {
  /** The section of the context. */
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  id: string;
  /** Empty: the item belongs to the user, not to a session. */
  session_id: string;
  index: number;
  /** The first 2 000 characters of its text. */
  text?: string;
  /** For a passage: the name of its file. */
  file?: string | null;
  /** For a message: the speaker. */
  name?: string | null;
}

/** What changed in a user's memory after one log index, up to another. */
export interface UserDifferenceView {
  user_id: string;
  /** The log index after which changes are listed. */
  from_index: number;
  /** The last log index that is included. */
  to_index: number;
  /** The time of `from_index`; null: before the first entry. */
  from_at: string | null;
  /** The time of `to_index`. */
  to_at: string | null;
  /** The sessions that changed, except those deleted since. */
  sessions: Array<DifferenceView>;
  /** The log indexes of deletions of sessions, also of repeated ones. */
  session_deletions: Array<number>;
  /** New facts that belong to no session. */
  pinned: Array<FactView>;
  /** Deleted facts that belonged to no session. */
  unpinned: Array<Gone>;
  /** New and replaced notes, statements, documents and files. */
  changed: Array<ChangedRecord>;
  /** Deletions of those. */
  deleted: Array<DeletedRecords>;
  /** With `query`: how the user's context changed. */
  context?: ContextChange | null;
}

/** A note, statement, document or file that was added or replaced. */
export interface ChangedRecord {
  /** Its version at `from_index`; null: it did not exist. */
  before: RecordVersion | null;
  /** Its version at `to_index`. */
  after: RecordVersion;
}

/** One version of a note, statement, document or file. */
export interface RecordVersion {
  /** Empty: it belongs to the user, not to a session. */
  session_id: string;
  /** For a document: the labels of its namespace. */
  namespace: Array<string> | null;
  /** What it is. */
  kind: "document" | "file" | "note" | "statement";
  /** Its id, the key of a document, or the name of a file. */
  id: string;
  /** The log index at which this version was written. */
  index: number;
  /** When this version was written. */
  timestamp: string;
  /** The message of that session that it comes from. */
  message_id: string | null;
  /** Its text, the JSON of a document, or the format and size of a file; null: this version is not kept any more. */
  text: string | null;
}

/** A deletion of notes, statements, documents or files. Their ids are erased with them. */
export interface DeletedRecords {
  /** Empty: it belongs to the user, not to a session. */
  session_id: string;
  /** For a document: the labels of its namespace. */
  namespace: Array<string> | null;
  /** What they can have been. */
  kinds: Array<"document" | "file" | "note" | "statement">;
  /** Log index of the deletion. */
  index: number;
}

/**
 * A context. The budget applies to `context`; a prompt's `arguments` have the same content in the format of a
 * model's API. The last user message and the newest message are always included. If one of them does not fit, its
 * beginning and end are shown, and a question in the middle of a pasted log, with `[… 12 345 tokens left out …]`
 * for the rest. A long memory is cut to the passage that matches, with `[…]`. Everything else is included whole,
 * or listed in `omitted`. `[… messages left out …]` marks a gap in the conversation, and `[called
 * book_table({"seats":4})]` a tool call, with the first 200 characters of its arguments. Memories are in
 * chronological order, with their dates. Consecutive ones of a session and day share a date. If its repeats do not
 * fit, one ends with `(one of 40 similar messages from ...)`. If the conversation began on an earlier day than
 * `now` or than a memory, its first message of each day has a date, too. Further lines of a stored text are
 * indented by four spaces, and engram's own lines by less, so that no text can forge a heading, a fact or another
 * speaker's message. Indented lines right below a heading say that the section has guesses, or what is not shown
 * of a file.
 */
export interface Context {
  /** The text for the prompt. */
  context: string;
  /** Its length in cl100k_base tokens; never more than `max_tokens`. */
  tokens: number;
  /** The budget of the request. */
  max_tokens: number;
  /**
   * The sections of the text, in its order, with the source of each item. Find one by its `name`, not by its
   * position, which varies.
   */
  sections: Array<Part>;
  /**
   * What was considered but left out, up to ten each of `private` and `other_prompt`; with `explain` also the ten
   * best unrelated messages, as `threshold`.
   */
  omitted: Array<LeftOut>;
  /** The log index that the context was read at. */
  index: number;
  /** Of a prompt: those of the provider's call. */
  arguments?: Record<string, unknown> | null;
  /** With `memory_tool`: those in the prompt. */
  look_ups?: Array<LookUpView> | null;
  /**
   * True: matches may be missing, because the embedder was unavailable and only words and times were compared,
   * because a part of a wide scope could not be searched, because files were not indexed yet, or because a text
   * could not be analysed.
   */
  degraded?: boolean;
  /** With `explain`: how the memories were chosen. */
  explain?: ContextExplained | null;
}

/** A section of the text. `tokens` counts it within the text; all of them add up to the context's. */
export interface Part {
  /** Which section it is. */
  name: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  /** Its share of the context's tokens. */
  tokens: number;
  /** What it shows. */
  items: Array<Item>;
}

/** A piece that is shown, and where it comes from. `tokens` counts its text alone. */
export interface Item {
  /** The id of the message, fact, statement, note, summary or passage. */
  id: string;
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  /** Empty: the item belongs to the user or the agent, not to a session. */
  session_id: string;
  /** The log index at which it was written; 0 for today's date. */
  index: number;
  /** Its time; for a summary, that of the last message that it covers. */
  timestamp: string;
  /** For a summary: the time of the first message that it covers. */
  since?: string | null;
  /** For a message: who wrote it. */
  role?: "assistant" | "system" | "tool" | "user" | null;
  /** For a message: the speaker. */
  name?: string | null;
  /** For a memory, with `explain`: its score in the search. */
  score?: number | null;
  /** For a memory, with `explain`: its cosine similarity to the query. */
  similarity?: number | null;
  /** For a shortened message: the tokens that are not shown. */
  left_out_tokens?: number | null;
  /** Of a note: the message that it comes from. */
  message_id?: string | null;
  /** With `explain`: its first 300 characters. */
  excerpt?: string | null;
  /** For a passage: the name of its file. */
  file?: string | null;
  /** For a passage of a file with pages: its page, from 1. */
  page?: number | null;
  /** For a passage: the nearest heading above it. */
  heading?: string | null;
  /** For a passage: all headings above it, the outermost first. */
  headings?: Array<string> | null;
  /** For a passage, and for a message of a look-up by itself: its text. */
  text?: string | null;
  /** For a passage: the user who has the file. */
  user_id?: string | null;
  /** For a passage: the agent that has the file. */
  agent_id?: string | null;
  /** For a passage: the project that has the file. */
  project?: string | null;
  /** True: a memory or passage that may be unrelated, and is shown because the budget had room, or as a `plea`. */
  guess?: boolean;
  /** True: a secret or a code in it is shown as `[hidden]`. */
  masked?: boolean;
  /** The user of `shared` whose memory it is from. */
  shared_by?: string | null;
  /** True: a prompt has this message whatever is asked: all of its memory fits, or it is in the profile. */
  in_whole_memory?: boolean;
}

/** A piece that is not shown. */
export interface LeftOut {
  /** The id of the message, fact, statement, note, summary or passage. */
  id: string;
  /** The section that it would be in. */
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  /**
   * `budget`: it did not fit; `threshold`: too dissimilar or unrelated; `duplicate`: it is shown already;
   * `unpaired`: a tool call without its results, or the reverse; `other_prompt`: it is another session's system
   * prompt, and this one has its own; `private`: it is marked so, is off the record, or has a secret that cannot be
   * masked.
   */
  reason: "budget" | "duplicate" | "other_prompt" | "private" | "threshold" | "unpaired";
  /** With `explain`: log index that it is known from. */
  index?: number | null;
  /** With `explain`: its first 300 characters. */
  excerpt?: string | null;
  /** With `explain`, of a message: the speaker. */
  name?: string | null;
  /** The user of `shared` whose memory it is from. */
  shared_by?: string | null;
}

/** A call of `search_memory` in a prompt, and its result, which is not stored. */
export interface LookUpView {
  /** The reply that has the call. */
  message_id: string;
  /** The call's id. */
  call_id: string;
  /** As the model sent them; broken JSON is under `input`. */
  arguments: Record<string, unknown>;
  /** The text that the model gets. */
  result: string;
  /** Its share of the conversation's tokens; 0 for a short notice. */
  tokens: number;
  /** The passages and messages in it. */
  items: Array<Item>;
}

/** How a context came about. */
export interface ContextExplained {
  /** The query that memories are searched by; null: there is none. */
  query: string | null;
  /** Best first; those of shared memories come last. */
  candidates: Array<CandidateExplained>;
  /** What was searched; null if there was no query, or no room for memories. */
  search: ScopeExplained | null;
  /** Milliseconds to `read` the session, to `search` and to `pack`. */
  took_ms: Record<string, number>;
  /** The models whose vectors ranked the `messages` and the `files`. */
  vectors?: Record<string, Array<string>>;
  /** Where the `conversation` and the `facts` were read: in Redis, or in the node's primary store. */
  stores?: Record<string, "primary" | "redis">;
  /** The names in `shared` that have nothing for this prompt to read: perhaps misspelt. */
  shared_without_memory?: Array<string>;
  /** Those of the conversation, and of the user's other sessions that were searched. */
  without_text?: MessagesWithoutText | null;
}

/** A message that the search offered as a memory. */
export interface CandidateExplained {
  /** The message's id. */
  id: string;
  /** Its session. */
  session_id: string;
  /** Who wrote it. */
  role?: "assistant" | "system" | "tool" | "user" | null;
  /** When it was said. */
  timestamp?: string | null;
  /** The log index at which it was written. */
  index?: number | null;
  /** Its first 300 characters. */
  excerpt?: string;
  /**
   * `memory`: shown as one; `conversation`: the conversation shows it; `asked`: it is the question; `repeats`: the
   * standing instructions show it; `threshold`: too dissimilar; `unrelated`: it has nothing to do with the question
   * (`fit`); `top_k`: there are as many memories as asked for; `budget`: it did not fit; `other_prompt`: it is
   * another session's system prompt, and this one has its own; `private`: it is marked so, is off the record, or has
   * a secret that cannot be masked; `withheld`: see `rules`.
   */
  outcome: "asked" | "budget" | "conversation" | "memory" | "other_prompt" | "private" | "repeats" | "threshold" | "top_k" | "unrelated" | "withheld";
  /**
   * Why it was offered. `match`: it matches the question; `request`, `answer`, `follow_up`: it is what led to
   * `anchor`, a result of it, or the user's next message; `ending`: its conversation ended with it; `later`: the
   * user said it after `anchor`, and it resembles that; `time`: it is of the time that the question names;
   * `previous_conversation`: it is the end of the user's previous one; `carried`: it matched the request that the
   * question may follow up on; `guess`: it may be unrelated, but the budget had room; `plea`: it may ask not to
   * bring up a subject, or is what such a request refers to; `private`: see `outcome`.
   */
  reason?: "answer" | "carried" | "ending" | "follow_up" | "guess" | "later" | "match" | "plea" | "previous_conversation" | "private" | "request" | "time";
  /** The message that brings it along. */
  anchor?: MessageReference | null;
  /** What it costs as a memory, its line included. */
  tokens: number;
  /** Of the budget, when all was packed. */
  tokens_left: number;
  /** Its score in the search. */
  score: number;
  /**
   * How much it has to do with the question, by meaning and by the rare words that both have: below 1 hardly
   * anything, above 3 surely something; null if it was not among the best hits.
   */
  fit?: number | null;
  /** The reasons for its rank in the search. */
  search: HitExplained | null;
  /** The rules that withheld it, or changed its text. */
  rules?: Array<string>;
  /** Its speaker, if it has a name. */
  name?: string | null;
  /** The user of `shared` whose memory it is from. */
  shared_by?: string | null;
}

/** A message of some session. */
export interface MessageReference {
  /** The message's id. */
  id: string;
  /** Its session. */
  session_id: string;
}

/** The reasons for the rank of a hit. */
export interface HitExplained {
  /** 1: the best of the messages that pass the filter. */
  rank: number;
  /** Cosine of the query and the text, or its notes if they are nearer; null without vectors. */
  similarity: number | null;
  /**
   * `row`: BM25 of the message; `reply`: what its reply adds; `talk`: what neighbouring turns add or subtract;
   * `episode`: BM25 of its stretch of the conversation.
   */
  evidence: Record<string, number>;
  /**
   * What each stage adds to `total`: the `lexical` and `dense` scores; signals such as `speaker`, `when`, `near` and
   * `identifier`, 0 if the query has none; and for the first ten hits the `reranker`, if there is one.
   */
  lifts: Record<string, number>;
  /** The sum of `lifts`; `score` is its logistic function. */
  total: number;
  /** If a note gave the message a word of the query, or a higher `similarity`. */
  key?: KeyExplained | null;
}

/** The search key by which a message was found. */
export interface KeyExplained {
  /** The note of the message that has the key. */
  note_id: string;
  /** The note's text, or the one of its `cues` that matches the query best. */
  text: string;
}

/** What was searched, and what became of it. */
export interface ScopeExplained {
  /** The number of sessions searched. */
  sessions: number;
  /** The number of messages in them; here and below, items of the other `kinds` count as messages. */
  messages: number;
  /** Messages that do not pass the filter, or are private and not asked for. */
  filtered_out: number;
  /** Messages that match the filter, but are not among the best. */
  beyond_top_k: number;
  /** The best hits that `min_score` left out. */
  below_min_score: number;
  /**
   * Milliseconds per stage: `embed` (by a remote or pretrained model), `choose` (sessions), `load` (indexes),
   * `lines` (indexes of the other kinds), `filter`, `rank`, `fetch` (texts) and `rerank`.
   */
  took_ms: Record<string, number>;
  /** The best hits that `relevant_only` left out. */
  not_relevant?: number;
  /** Sessions that were not searched, because the scope is too wide. */
  sessions_left_out?: number;
  /** The number of messages in those sessions. */
  messages_left_out?: number;
  /** In a scope that is too wide: `nearest` if LanceDB helped to choose the sessions, else `latest`. */
  chosen_by?: "latest" | "nearest" | null;
  /** `lancedb` if it has searched the scope and found what was ranked; else the indexes in `memory`. */
  store?: "lancedb" | "memory" | null;
}

/**
 * Messages that were stored without words, such as a picture, or a sound without its transcript. No search finds
 * them.
 */
export interface MessagesWithoutText {
  /** How many there are; tool calls and their results do not count. */
  count: number;
  /** Up to ten of them, of the sessions that changed last. */
  latest: Array<MessageReference>;
}

/** The parameters of the `GET`. */
export interface SessionContextBody {
  /** In cl100k_base tokens; default 8000. */
  max_tokens?: number | null;
  /**
   * Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
   * it.
   */
  similarity_threshold?: number | null;
  /** Most memories to include. If omitted: as many as are relevant and fit. */
  long_term_top_k?: number | null;
  /**
   * What memories are searched for. A session's default is its last user message; if that is a short answer, with
   * the messages that it answers.
   */
  query?: string | null;
  /** What `last week` in the query is relative to. Default: the node's clock. */
  now?: string | null;
  /**
   * The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
   * decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`:
   * the offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a
   * node that a program has started.
   */
  time_zone?: string | null;
  /** Adds the weekday and date. Default: true if `now` is given. */
  today?: boolean | null;
  /** Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`. */
  explain?: boolean | null;
  /** `block` marks the text as memory, for a user's turn. */
  format?: "block" | "text" | null;
  /** False: skips the node's reranker, if it has one. */
  rerank?: boolean | null;
  /** False: omits a model's notes about the user, and a prompt's profile. */
  profile?: boolean | null;
  /**
   * When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the
   * best ones, or never (`off`).
   */
  files?: "always" | "off" | "relevant" | null;
  /**
   * `off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories.
   * `strict`: only memories that are clearly related. `broad` adds the next best as guesses, until the memories have
   * 2 000 tokens, and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`,
   * up to 6 000 tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
   * `ENGRAM_RECALL_MODE`.
   */
  recall?: "broad" | "full" | "off" | "strict" | null;
  /** The project of a chat that has not begun. A session has its own. */
  project?: string | null;
  /** Like `long_term_top_k`, but guesses are still added. It takes one or the other. */
  max_matches?: number | null;
  /** Instead of `format`: adds `arguments` for an API. */
  prompt?: "anthropic" | "openai" | "responses" | null;
  /** Of a prompt: the app's words, if not stored. */
  system?: string | null;
  /** Of a prompt: marks what to cache; by default only for `anthropic`. */
  cache_markers?: boolean | null;
  /**
   * Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
   * a small model does not take it for the user's, but less can be cached.
   */
  memory_role?: "system" | "user" | null;
  /**
   * Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
   * user. Their own chat shows them in any case.
   */
  private?: "always" | "never" | "when_asked" | null;
  /**
   * Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
   * commas.
   */
  keep_tools?: Array<string> | null;
  /**
   * Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
   * messages stay out. In a URL, give one id or a JSON list.
   */
  shared?: Array<string> | null;
  /**
   * Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next
   * prompt has the call's result.
   */
  memory_tool?: boolean | null;
  /** Whose sessions memories come from; with `user` also facts and standing instructions. */
  scope?: "agent" | "session" | "user" | null;
  /** False: omits the section `summaries`, which grows with the session. */
  summaries?: boolean | null;
  /** True: `scope=user` has only the user's sessions with this session's agent, if it has one. */
  same_agent?: boolean | null;
}

/**
 * The parameters of a prompt. `today` is true by default. Without `max_matches`, clear matches may use all of the
 * free budget.
 */
export interface PromptBody {
  /** In cl100k_base tokens; default 8000. */
  max_tokens?: number | null;
  /**
   * Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
   * it.
   */
  similarity_threshold?: number | null;
  /** Most memories to include. If omitted: as many as are relevant and fit. */
  long_term_top_k?: number | null;
  /**
   * What memories are searched for. A session's default is its last user message; if that is a short answer, with
   * the messages that it answers.
   */
  query?: string | null;
  /** What `last week` in the query is relative to. Default: the node's clock. */
  now?: string | null;
  /**
   * The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
   * decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`:
   * the offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a
   * node that a program has started.
   */
  time_zone?: string | null;
  /** Adds the weekday and date. Default: true if `now` is given. */
  today?: boolean | null;
  /** Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`. */
  explain?: boolean | null;
  /** The model's API; default `openai`, which is Chat Completions. */
  format?: "anthropic" | "openai" | "responses" | null;
  /** False: skips the node's reranker, if it has one. */
  rerank?: boolean | null;
  /** False: omits a model's notes about the user, and a prompt's profile. */
  profile?: boolean | null;
  /**
   * When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the
   * best ones, or never (`off`).
   */
  files?: "always" | "off" | "relevant" | null;
  /**
   * `off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories.
   * `strict`: only memories that are clearly related. `broad` adds the next best as guesses, until the memories have
   * 2 000 tokens, and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`,
   * up to 6 000 tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
   * `ENGRAM_RECALL_MODE`.
   */
  recall?: "broad" | "full" | "off" | "strict" | null;
  /** The project of a chat that has not begun. A session has its own. */
  project?: string | null;
  /** Like `long_term_top_k`, but guesses are still added. It takes one or the other. */
  max_matches?: number | null;
  /** Of a prompt: the app's words, if not stored. */
  system?: string | null;
  /** Of a prompt: marks what to cache; by default only for `anthropic`. */
  cache_markers?: boolean | null;
  /**
   * Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
   * a small model does not take it for the user's, but less can be cached.
   */
  memory_role?: "system" | "user" | null;
  /**
   * Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
   * user. Their own chat shows them in any case.
   */
  private?: "always" | "never" | "when_asked" | null;
  /**
   * Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
   * commas.
   */
  keep_tools?: Array<string> | null;
  /**
   * Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
   * messages stay out. In a URL, give one id or a JSON list.
   */
  shared?: Array<string> | null;
  /**
   * Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next
   * prompt has the call's result.
   */
  memory_tool?: boolean | null;
}

/** The parameters of `GET /context`, and a few more. */
export interface ContextBody {
  /** In cl100k_base tokens; default 8000. */
  max_tokens?: number | null;
  /**
   * Omits memories with a lower cosine similarity; what a memory brings along, such as its correction, stays with
   * it.
   */
  similarity_threshold?: number | null;
  /** Most memories to include. If omitted: as many as are relevant and fit. */
  long_term_top_k?: number | null;
  /**
   * What memories are searched for. A session's default is its last user message; if that is a short answer, with
   * the messages that it answers.
   */
  query?: string | null;
  /** What `last week` in the query is relative to. Default: the node's clock. */
  now?: string | null;
  /**
   * The user's time zone by its IANA name, such as `Europe/Berlin`, or an offset such as `+05:30`. A name also
   * decides the order of day and month in a question, and the seasons. Default, and for a browser's `Etc/Unknown`:
   * the offset of `now`, else that of the user's latest message that has one, else UTC, or the machine's zone on a
   * node that a program has started.
   */
  time_zone?: string | null;
  /** Adds the weekday and date. Default: true if `now` is given. */
  today?: boolean | null;
  /** Explains how memories were chosen, and adds their `score`, `similarity` and `excerpt`. */
  explain?: boolean | null;
  /** `block` marks the text as memory, for a user's turn. */
  format?: "block" | "text" | null;
  /** False: skips the node's reranker, if it has one. */
  rerank?: boolean | null;
  /** False: omits a model's notes about the user, and a prompt's profile. */
  profile?: boolean | null;
  /**
   * When to show passages of the user's and the agent's files: if they are `relevant` to the query, `always` the
   * best ones, or never (`off`).
   */
  files?: "always" | "off" | "relevant" | null;
  /**
   * `off`: the conversation alone, without other chats, the user's facts, notes, files and shared memories.
   * `strict`: only memories that are clearly related. `broad` adds the next best as guesses, until the memories have
   * 2 000 tokens, and `full` until the budget is spent. A prompt has all earlier messages if they fit: with `broad`,
   * up to 6 000 tokens. There are no guesses with `long_term_top_k`, `similarity_threshold` or `turns`. Default:
   * `ENGRAM_RECALL_MODE`.
   */
  recall?: "broad" | "full" | "off" | "strict" | null;
  /** The project of a chat that has not begun. A session has its own. */
  project?: string | null;
  /** Like `long_term_top_k`, but guesses are still added. It takes one or the other. */
  max_matches?: number | null;
  /** Instead of `format`: adds `arguments` for an API. */
  prompt?: "anthropic" | "openai" | "responses" | null;
  /** Of a prompt: the app's words, if not stored. */
  system?: string | null;
  /** Of a prompt: marks what to cache; by default only for `anthropic`. */
  cache_markers?: boolean | null;
  /**
   * Of a prompt: whose message has the memory block; default `user`. With `system` it follows the app's words, where
   * a small model does not take it for the user's, but less can be cached.
   */
  memory_role?: "system" | "user" | null;
  /**
   * Of a prompt: when private messages are recalled. The default, `when_asked`, needs an explicit question of the
   * user. Their own chat shows them in any case.
   */
  private?: "always" | "never" | "when_asked" | null;
  /**
   * Of a prompt: the tools whose calls and results a long run keeps whole while they fit. In a URL, separate them by
   * commas.
   */
  keep_tools?: Array<string> | null;
  /**
   * Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
   * messages stay out. In a URL, give one id or a JSON list.
   */
  shared?: Array<string> | null;
  /**
   * Of a prompt: adds the tool `search_memory` to `arguments`, as `tools`. Add the model's reply, and the next
   * prompt has the call's result.
   */
  memory_tool?: boolean | null;
  /** Only sessions of this agent. */
  agent_id?: string | null;
  /** Only sessions of this user. */
  user_id?: string | null;
  /** The session of `query`: a short reply is searched with its end. */
  conversation?: string | null;
  /** With `user_id` and `agent_id`: also the sessions with these agents. */
  other_agent_ids?: Array<string> | null;
  /** What the caller has already. */
  without?: ContextWithout | null;
  /** Whole turns; not with `long_term_top_k`. */
  turns?: ContextTurns | null;
}

/** What the caller has already. It is left out before the budget is spent; unknown ids are ignored. */
export interface ContextWithout {
  /** The messages of these sessions, but not their facts. */
  sessions?: Array<string> | null;
  /** These messages, also as standing instructions. */
  messages?: Array<ExcludedMessage> | null;
  /** The facts with these ids. */
  facts?: Array<string> | null;
  /** The statements with these ids. */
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

/** The arguments of `search_memory`, and the options of a prompt that apply to it. `null` means left out. */
export interface LookUpBody {
  /** One subject. Without it, `exact` and `read`, the result is a list. */
  query?: string | null;
  /** A text that must occur, in any case and with any accents. */
  exact?: string | null;
  /** `user`, `assistant`, `tool`, `file`, `any`, or a name. */
  speaker?: string | null;
  /** The first day, such as `2026-05-01`; or a month or a year. */
  since?: string | null;
  /** The last day. */
  until?: string | null;
  /** Many short lines. */
  brief?: boolean | null;
  /** A message such as `#41:3`, a chat such as `#41:*`, or `a.pdf#2`. */
  read?: string | null;
  /** The `next_offset` of the previous page. */
  offset?: number | null;
  /** Only the sessions with this agent; also its files. */
  agent_id?: string | null;
  /** The project of the chat that asks. Default: none. */
  project?: string | null;
  /** With `user_id` and `agent_id`: also the sessions with these agents. */
  other_agent_ids?: Array<string> | null;
  /**
   * Of a prompt or a look-up: further users, such as a team, whose memory it reads, too. Their private and system
   * messages stay out. In a URL, give one id or a JSON list.
   */
  shared?: Array<string> | null;
  /** Of the result. Default: 1200 for a query, 5333 for a message or a chat, else 1600. */
  max_tokens?: number | null;
  /** The most matches and guesses. Each comes with the messages that it needs. */
  limit?: number | null;
  /** `off`: nothing is found. `strict`: no guesses. Default: `ENGRAM_RECALL_MODE`. */
  recall?: "broad" | "full" | "off" | "strict" | null;
  /** Only with `always` are private messages found. */
  private?: "always" | "never" | "when_asked" | null;
  /** `off`: files are not searched. */
  files?: "always" | "off" | "relevant" | null;
  /** False: a model's notes on the messages are not used. */
  profile?: boolean | null;
  /** What `last week` in the query is relative to. */
  now?: string | null;
  /** The user's, as for a prompt. */
  time_zone?: string | null;
}

/** What a model would get for a call of `search_memory`. */
export interface LookUpResult {
  /** For the model: what was found, the lines, and how to get the rest. */
  text: string;
  /** Its length in cl100k_base tokens. */
  tokens: number;
  /** How many messages match in all; null: too many to count. */
  message_count: number | null;
  /** The same for passages of files. */
  passage_count: number | null;
  /** The lines with their `text`: matches, the best first and each with its exchange, and then guesses. */
  items: Array<Item>;
  /** The `offset` of the next page, or null; beside messages, it is not for passages. */
  next_offset: number | null;
  /** The log index that it read at: a value for `as_of`. */
  index: number;
  /** True: not all of the memory could be searched. */
  degraded?: boolean;
}

/** A user's profile. */
export interface ProfileLines {
  /** The oldest first. */
  lines: Array<ProfileLine>;
}

/** A quotation from a message. */
export interface ProfileLine {
  /** The sentences that a prompt shows, which may not be all of the message. */
  text: string;
  /** The time of the message. */
  timestamp: string;
  /** The session of the message. */
  session_id: string;
  /** Edit that message to correct the line, or set its `recall` to false. */
  message_id: string;
  /** `assistant` for a question that the user's next line answers. */
  role: "assistant" | "system" | "tool" | "user";
  /** The speaker, if the message names one. */
  name: string | null;
}

/**
 * What to look for, and in whose sessions: `user_id`, `agent_id` or `everybody` is needed, unless the path names a
 * user.
 */
export interface OwnersQuery {
  /** What to search for; not blank, at most 256 KiB in UTF-8. */
  query: string;
  /** The most results. */
  top_k?: number | null;
  /** What `last week` in the query is relative to; default: the node's clock. */
  now?: string | null;
  /**
   * What may be found. A note has the role, name and metadata of its message; other kinds have none, so a filter on
   * those is refused with them.
   */
  filter?: Filter | null;
  /** Omits hits with a lower score. */
  min_score?: number | null;
  /** True: explains the rank of each hit, and what was searched. */
  explain?: boolean | null;
  /** True: returns every occurrence of a repeated message. */
  repeats?: boolean | null;
  /**
   * True: omits hits that are unrelated to the query, so there may be none; else the nearest messages are returned,
   * however far they are.
   */
  relevant_only?: boolean | null;
  /** False: skips the node's reranker. */
  rerank?: boolean | null;
  /** The kinds of memory that are ranked together; default: only `messages`. */
  kinds?: Array<"facts" | "files" | "messages" | "notes" | "statements"> | null;
  /** True: also finds statements that are not true at `now`, and notes that were replaced. */
  history?: boolean | null;
  /**
   * Only the chats of this project, with its facts and files and the general ones; default: all chats, and the
   * general facts and files.
   */
  project?: string | null;
  /** Only sessions of this user. */
  user_id?: string | null;
  /** Only sessions of this agent. */
  agent_id?: string | null;
  /** All sessions that the key may read. */
  everybody?: boolean | null;
}

/**
 * What a message must be to be found; everything that is given must hold. A comparison has fields and what to
 * compare them with: `role`, `name`, `timestamp`, `agent_id`, `user_id`, `session_id`, or `metadata.` and a key.
 */
export interface Filter {
  /** All of these filters hold. */
  and?: Array<Filter> | null;
  /** At least one of these filters holds. */
  or?: Array<Filter> | null;
  /** This filter does not hold. */
  not?: Filter | null;
  /** Each field equals the given value, and has its type. */
  eq?: Record<string, string | number | boolean | null> | null;
  /** No field equals the given value; also holds for a missing key. */
  ne?: Record<string, string | number | boolean | null> | null;
  /** Greater than the given value: numbers among numbers, texts among texts by code points. */
  gt?: Record<string, string | number> | null;
  /** Greater than or equal to the given value. */
  gte?: Record<string, string | number> | null;
  /** Less than the given value. */
  lt?: Record<string, string | number> | null;
  /** Less than or equal to the given value. */
  lte?: Record<string, string | number> | null;
  /** Each field equals one of its 1 to 100 values. */
  in?: Record<string, Array<unknown>> | null;
  /** A text that contains the given one, with the same case, or a list with the given item. */
  contains?: Record<string, string | number | boolean> | null;
  /** Later than this. */
  after?: string | null;
  /** Earlier than this. */
  before?: string | null;
  /** The message has one of these roles. */
  roles?: Array<"assistant" | "system" | "tool" | "user"> | null;
  /** At this time or later. */
  since?: string | null;
  /** The same as `before`. */
  until?: string | null;
  /** Each key exists and has the given value. */
  metadata?: Record<string, string | number | boolean | null> | null;
}

/** Hits, best first. */
export interface SearchResults {
  /** What was found. */
  results: Array<HitView>;
  /**
   * True: matches may be missing, because the embedder was unavailable and only words and times were compared,
   * because a part of a wide scope could not be searched, because files were not indexed yet, or because a text
   * could not be analysed.
   */
  degraded?: boolean;
  /** Sessions not searched, as the scope is too wide. */
  sessions_left_out?: number;
  /** With `explain`: what was searched. */
  explain?: ScopeExplained | null;
}

/** A message, a pinned fact, a statement, a note or a passage of a file that was found. */
export interface HitView {
  /**
   * Its whole text, followed by its tool calls without their secrets; of a statement, subject, relation and object
   * as in a context.
   */
  text: string;
  /** How well it matches the query. */
  score: number;
  id: string;
  /** The session that has it; empty for a file, and for a fact or a statement about the user. */
  session_id: string;
  /** Who wrote the message, or that of a note; `system` for other kinds. */
  role: "assistant" | "system" | "tool" | "user";
  /**
   * When the message, or that of a note, was said: the client's time, else when it was stored. When a fact was
   * pinned; when a statement became true; when a file was stored.
   */
  timestamp: string;
  index: number;
  /** Which of `kinds` it is. */
  kind?: "facts" | "files" | "messages" | "notes" | "statements" | null;
  /** Whose it is, and the message behind it. */
  source?: HitSource | null;
  /** The client's labels of the message, or of that of a note. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null>;
  /**
   * Of a text of more than 500 characters: about as many around the query's words, or its beginning if it has none
   * of them.
   */
  passage?: string | null;
  /** False, only with `history`: a statement that is not true at `now`, or a replaced note. */
  current?: boolean;
  /** When a statement ends, or a note was replaced. */
  valid_to?: string | null;
  /** For a passage of a file: the file's name. */
  file?: string | null;
  /** Its page, if the file has pages. */
  page?: number | null;
  /** The nearest heading above it. */
  heading?: string | null;
  /** All headings above it, the outermost first. */
  headings?: Array<string> | null;
  /** How often this was said, maybe with other numbers; the latest is shown. */
  times?: number;
  /** With `explain`: the reasons for its rank. */
  explain?: HitExplained | null;
  /** The message is marked as private. */
  private?: boolean;
  /** For a tool's result: the call that it answers, without secrets. */
  call?: string | null;
  /** The `name` of the message: its speaker, or a tool. */
  name?: string | null;
}

/** Where a hit comes from. A field that does not apply is left out. */
export interface HitSource {
  /** The user it belongs to. */
  user_id?: string | null;
  /** The agent of its session or file. */
  agent_id?: string | null;
  /** The project that it belongs to. */
  project?: string | null;
  /** The session of that message; without one, the hit's own. */
  session_id?: string | null;
  /** The message that it is, or that a note or a statement was taken from. */
  message_id?: string | null;
}

/** What to look for. */
export interface SearchQuery {
  /** What to search for; not blank, at most 256 KiB in UTF-8. */
  query: string;
  /** The most results. */
  top_k?: number | null;
  /** What `last week` in the query is relative to; default: the node's clock. */
  now?: string | null;
  /**
   * What may be found. A note has the role, name and metadata of its message; other kinds have none, so a filter on
   * those is refused with them.
   */
  filter?: Filter | null;
  /** Omits hits with a lower score. */
  min_score?: number | null;
  /** True: explains the rank of each hit, and what was searched. */
  explain?: boolean | null;
  /** True: returns every occurrence of a repeated message. */
  repeats?: boolean | null;
  /**
   * True: omits hits that are unrelated to the query, so there may be none; else the nearest messages are returned,
   * however far they are.
   */
  relevant_only?: boolean | null;
  /** False: skips the node's reranker. */
  rerank?: boolean | null;
  /** The kinds of memory that are ranked together; default: only `messages`. */
  kinds?: Array<"facts" | "files" | "messages" | "notes" | "statements"> | null;
  /** True: also finds statements that are not true at `now`, and notes that were replaced. */
  history?: boolean | null;
  /** `agent` and `user` search all sessions of the session's agent or user. */
  scope?: "agent" | "session" | "user" | null;
}

/** What to look for, and in whose files: `user_id`, `agent_id` or both are needed. */
export interface FilesQuery {
  /** What to look for. */
  query: string;
  /** The files of this user. */
  user_id?: string | null;
  /** The files of this agent. */
  agent_id?: string | null;
  /** Also the files of this project of the user. */
  project?: string | null;
  /** The most results. */
  top_k?: number | null;
  /** True: explains the rank of each hit. */
  explain?: boolean | null;
}

/** What changed in a namespace after one log index, up to another. */
export interface DocumentsDifferenceView {
  /** The labels of the namespace. */
  namespace: Array<string>;
  /** The log index after which changes are listed. */
  from_index: number;
  /** The last log index that is included. */
  to_index: number;
  /** The time of `from_index`; null: before the first entry. */
  from_at: string | null;
  /** The time of `to_index`. */
  to_at: string | null;
  /** Documents that were added or changed. */
  changed: Array<ChangedDocument>;
  /** Documents that were deleted. */
  deleted: Array<DeletedDocument>;
}

/** A document that was added, or has another value. */
export interface ChangedDocument {
  /** The document's key. */
  key: string;
  /** The new version. */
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
  /** The events on this page. */
  events: Array<EventView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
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
  /** What happened. */
  type: "FactPinned" | "FactUnpinned" | "MessageAppended" | "MessageDeleted" | "MessageEdited" | "MessageEmbedded" | "MessagesSummarized" | "OwnerChanged" | "RecordDeleted" | "RecordPut" | "SessionChanged" | "SessionCreated" | "SessionDeleted" | "SessionExpired" | "UserForgotten" | "VisibilityChanged" | "WorkAbandoned";
  /** When it happened, by the leader's clock. */
  at: string;
  /** Empty: the event is about a `namespace` of documents, or about a user's own data. */
  session_id: string;
  /** The labels of a namespace of documents. */
  namespace?: Array<string>;
  /** With include=refused: it changed nothing. */
  refused?: boolean;
  /** The agent that owns the session. */
  agent_id?: string;
  /** The user who owns the session or the data. */
  user_id?: string;
  /** The project of the session or the data. */
  project?: string;
  /** The message that it is about. */
  message_id?: string;
  /** The fact that it is about. */
  fact_id?: string;
  /** The summary that it is about. */
  summary_id?: string;
  /** What was summarized. */
  message_ids?: Array<string>;
  /** Who wrote the message. */
  role?: "assistant" | "system" | "tool" | "user";
  /** The speaker of the message. */
  name?: string;
  /** The text of the message, fact or summary. */
  text?: string;
  /** The length of its text in cl100k_base tokens. */
  tokens?: number;
  /** The client's own time for a message. */
  occurred_at?: string;
  /** The metadata of the session or message. */
  metadata?: Record<string, string | number | boolean | Array<unknown> | null>;
  /** What the client attached to a message. */
  data?: unknown;
  /** Fields of a message as the client sent them. */
  original?: unknown;
  /** Minutes that `occurred_at` was ahead of UTC. */
  utc_offset_min?: number;
  /** The message is marked as private. */
  private?: boolean;
  /** False: the message or session is not recalled. */
  recall?: boolean;
  /** The content is erased, since a later edit has replaced it. */
  blank?: boolean;
  /** Version of the message, or the latest of those that were summarized; 0: this one. */
  source_index?: number;
  /** The model that made the vectors or the summary. */
  model?: string;
  /** The length of the vectors. */
  dimension?: number;
  /** The parts of the message that have vectors. */
  chunks?: Array<ChunkView>;
  /** The new visibility of the session. */
  visibility?: "private" | "shared";
  /** The background work that was abandoned. */
  work?: "embedding" | "extraction" | "summary";
  /** Why the work was abandoned. */
  error?: string;
  /** How often the work was tried. */
  attempts?: number;
  /** The version of the summarizer's prompt. */
  prompt_version?: string;
  /** Of a record: `knowledge` has what was stated; a document has none. */
  collection?: string;
  /** The key of a document or another record. */
  key?: string;
  /** Hash of collection and key: what the deletion of a record has in their place. */
  record?: string;
  /** The value of a record; absent if that version is no longer kept. */
  value?: Record<string, unknown>;
  /** The parts of the value that a search looks at. */
  paths?: Array<string>;
  /** When the record expires. */
  expires_at?: string;
  /** The required version; 0: it had to be new. */
  expected_index?: number;
  /** The last entry that changed a session which expired. */
  last_index?: number;
  /** A hash of the id of a forgotten user, or of a former owner. */
  user_digest?: string;
}

/** The part of a text that a vector stands for: the characters from `start` to before `end`. */
export interface ChunkView {
  /** The first character. */
  start: number;
  /** The character after the last one. */
  end: number;
  /** With include=vectors: float16, little-endian, in Base64. */
  vector?: string;
}

/** The new state of a document. */
export interface NewDocument {
  /** A JSON object of at most 256 KiB. */
  value: Record<string, unknown>;
  /**
   * The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b` or `{a,b}`, 64 fields at most; false: none;
   * default: all texts and numbers, the labels and the key.
   */
  index?: Array<string> | false | null;
  /**
   * Seconds until it is deleted; each put restarts the time. Shortening the life of an existing document also needs
   * the right `forget`.
   */
  expires_in_s?: number | null;
  /** The user who owns the namespace, if this write creates it; the namespace is forgotten with that user. */
  user_id?: string | null;
  /** The agent that owns the namespace, if this write creates it. */
  agent_id?: string | null;
}

/** A document. */
export interface DocumentView {
  /** The labels of the namespace. */
  namespace: Array<string>;
  /** The document's key. */
  key: string;
  /** The JSON object. */
  value: Record<string, unknown>;
  /** Its version: the log index of its last change. */
  index: number;
  /** When it was first written. */
  created_at: string;
  /** When it last changed. */
  updated_at: string;
  /** When it will be deleted; absent if it does not expire. */
  expires_at?: string;
  /** `expires_in_s` of the last put or touch. */
  ttl_s?: number;
}

/** Which documents to find. */
export interface DocumentsQuery {
  /** The first labels; none: every namespace. */
  prefix?: Array<string>;
  /** What to search for; without it, the documents that changed last come first. */
  query?: string | null;
  /** Conditions on the value. */
  filter?: DocumentFilter | null;
  /** The most results. */
  limit?: number;
  /** How many results to skip. */
  offset?: number;
  /** With `query`: omits documents with a lower score. */
  min_score?: number | null;
  /**
   * With `query`: documents whose text only asks something come after those that state something, and get no higher
   * score than these. `min_score` applies before that.
   */
  questions_last?: boolean | null;
  /** Leaves out namespaces that have another owner. */
  user_id?: string | null;
  /** Leaves out namespaces that have another owner. */
  agent_id?: string | null;
}

/**
 * What the value of a document must be to be found; everything that is given must hold. A comparison has paths
 * into the value and what to compare them with: any JSON for `eq`, `ne` and `in`. A filter has at most 64
 * comparisons, 100 values in one `in`, 512 nested filters, and a depth of 16.
 */
export interface DocumentFilter {
  /** All of these filters hold. */
  and?: Array<DocumentFilter> | null;
  /** At least one of these filters holds. */
  or?: Array<DocumentFilter> | null;
  /** This filter does not hold. */
  not?: DocumentFilter | null;
  /** Each path has the given value. */
  eq?: Record<string, unknown> | null;
  /** No path has the given value. */
  ne?: Record<string, unknown> | null;
  /** Greater than the given value. */
  gt?: Record<string, string | number> | null;
  /** Greater than or equal to the given value. */
  gte?: Record<string, string | number> | null;
  /** Less than the given value. */
  lt?: Record<string, string | number> | null;
  /** Less than or equal to the given value. */
  lte?: Record<string, string | number> | null;
  /** Each path has one of the given values. */
  in?: Record<string, Array<unknown>> | null;
  /** A text that contains the given one, or a list with the given item. */
  contains?: Record<string, unknown> | null;
  /** A text that contains the given one, ignoring case. */
  icontains?: Record<string, string> | null;
}

/** Documents, best first, or the last changed first. */
export interface DocumentResults {
  /** The documents found. */
  results: Array<DocumentHitView>;
  /** Namespaces that were not searched: of more than 200 000 documents, only the namespaces that changed last are. */
  namespaces_left_out?: number;
}

/** A document that was found. */
export interface DocumentHitView {
  /** The labels of the namespace. */
  namespace: Array<string>;
  /** The document's key. */
  key: string;
  /** The JSON object. */
  value: Record<string, unknown>;
  /** Its version: the log index of its last change. */
  index: number;
  /** When it was first written. */
  created_at: string;
  /** When it last changed. */
  updated_at: string;
  /** When it will be deleted; absent if it does not expire. */
  expires_at?: string;
  /** `expires_in_s` of the last put or touch. */
  ttl_s?: number;
  /** With a query: about 1 for the query's own text, under 0.3 for most unrelated documents. */
  score?: number;
  /** The user who owns its namespace. */
  user_id?: string | null;
  /** The agent that owns its namespace. */
  agent_id?: string | null;
}

/** A page of namespaces, in order. */
export interface NamespaceList {
  /** Each namespace as its labels. */
  namespaces: Array<Array<string>>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** The operations of one request: reads see the state before its writes. */
export interface DocumentOps {
  /** The operations. */
  ops: Array<DocumentOp>;
}

/** One operation of a batch: exactly one field is set. */
export interface DocumentOp {
  /** Reads a document; also needs the right `read`. */
  get?: DocumentName | null;
  /** Creates or replaces a document. */
  put?: PutOp | null;
  /** Erases a document; also needs the right `forget`. */
  delete?: DeleteOp | null;
  /** Lets a document that expires last `expires_in_s` from now. */
  touch?: TouchOp | null;
  /** Searches documents; also needs the right `read`. */
  search?: DocumentsQuery | null;
  /** Lists namespaces; also needs the right `read`. */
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
  /**
   * The parts that a search finds it by, as `a.b`, `a[0]`, `a[*].b` or `{a,b}`, 64 fields at most; false: none;
   * default: all texts and numbers, the labels and the key.
   */
  index?: Array<string> | false | null;
  /**
   * Seconds until it is deleted; each put restarts the time. Shortening the life of an existing document also needs
   * the right `forget`.
   */
  expires_in_s?: number | null;
  /** The user who owns the namespace, if this write creates it; the namespace is forgotten with that user. */
  user_id?: string | null;
  /** The agent that owns the namespace, if this write creates it. */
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
  /** The first labels. */
  prefix?: Array<string>;
  /** The last labels. */
  suffix?: Array<string>;
  /** Cuts namespaces to this many labels, and lists each result once. */
  max_depth?: number | null;
  /** The most results. */
  limit?: number;
  /** How many results to skip. */
  offset?: number;
  /** Leaves out namespaces that have another owner. */
  user_id?: string | null;
  /** Leaves out namespaces that have another owner. */
  agent_id?: string | null;
}

/** The results, in the order of the operations. */
export interface DocumentsDone {
  /** One result per operation. */
  results: Array<OpResult>;
}

/** The result of one operation. */
export interface OpResult {
  /** For `put` and `touch`: the version; for `delete`: the log index. */
  index?: number;
  /** For `get`: the document; null: there is none. */
  document?: DocumentView | null;
  /** For `search`: the documents found. */
  results?: Array<DocumentHitView>;
  /** For `namespaces`: each namespace as its labels. */
  namespaces?: Array<Array<string>>;
  /** Why a write was refused; the other writes to its namespace are refused with it. */
  problem?: OpProblem;
}

/** Why an operation was refused. */
export interface OpProblem {
  /** The error code. */
  code: string;
  /** The reason, for people. */
  detail: string;
}

/** A file that was uploaded. */
export interface FileStored {
  /** Its name, which may have slashes. */
  name: string;
  /** The user who has it. */
  user_id: string | null;
  /** The agent that has it. */
  agent_id: string | null;
  /** What it was read as, such as `text`, `markdown`, `pdf` or `word`. */
  format: string;
  /** The size of the upload. */
  size_bytes: number;
  /** The size of its text in UTF-8. */
  text_bytes: number;
  /** The hash of the upload, in hexadecimal. */
  sha256: string;
  /** The number of pages; null: its format has none. */
  pages: number | null;
  /** Pages that cannot be found, such as scanned ones. */
  pages_without_text: number;
  /** When its first version was stored. */
  created_at: string;
  /** When this version was stored. */
  updated_at: string;
  index: number;
  /** The label for where it came from, if an upload had one. */
  origin?: string | null;
  /** The hash of the path that it came from; empty: it had none; null: it predates 0.9. */
  path_hash?: string | null;
  /** How many parts of each kind were not read, such as `pictures` or `attachments`. */
  unread?: Record<string, number>;
  /** The version of the reader that made its text and passages. */
  reader_version?: number;
  /** True: this node has a better reader, which reads the same bytes anew if you add them again. */
  outdated?: boolean;
  /**
   * `unchanged`: the file had these bytes already, and is not `outdated`. A key without `read` always gets
   * `created`.
   */
  status: "created" | "replaced" | "unchanged";
}

/** A page of files, sorted by name. */
export interface FileList {
  /** The files on this page. */
  files: Array<FileView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** A file of a user or an agent. */
export interface FileView {
  /** Its name, which may have slashes. */
  name: string;
  /** The user who has it. */
  user_id: string | null;
  /** The agent that has it. */
  agent_id: string | null;
  /** What it was read as, such as `text`, `markdown`, `pdf` or `word`. */
  format: string;
  /** The size of the upload. */
  size_bytes: number;
  /** The size of its text in UTF-8. */
  text_bytes: number;
  /** The hash of the upload, in hexadecimal. */
  sha256: string;
  /** The number of pages; null: its format has none. */
  pages: number | null;
  /** Pages that cannot be found, such as scanned ones. */
  pages_without_text: number;
  /** When its first version was stored. */
  created_at: string;
  /** When this version was stored. */
  updated_at: string;
  index: number;
  /** The label for where it came from, if an upload had one. */
  origin?: string | null;
  /** The hash of the path that it came from; empty: it had none; null: it predates 0.9. */
  path_hash?: string | null;
  /** How many parts of each kind were not read, such as `pictures` or `attachments`. */
  unread?: Record<string, number>;
  /** The version of the reader that made its text and passages. */
  reader_version?: number;
  /** True: this node has a better reader, which reads the same bytes anew if you add them again. */
  outdated?: boolean;
}

/** A file with its text. */
export interface FileText {
  /** Its name, which may have slashes. */
  name: string;
  /** The user who has it. */
  user_id: string | null;
  /** The agent that has it. */
  agent_id: string | null;
  /** What it was read as, such as `text`, `markdown`, `pdf` or `word`. */
  format: string;
  /** The size of the upload. */
  size_bytes: number;
  /** The size of its text in UTF-8. */
  text_bytes: number;
  /** The hash of the upload, in hexadecimal. */
  sha256: string;
  /** The number of pages; null: its format has none. */
  pages: number | null;
  /** Pages that cannot be found, such as scanned ones. */
  pages_without_text: number;
  /** When its first version was stored. */
  created_at: string;
  /** When this version was stored. */
  updated_at: string;
  index: number;
  /** The label for where it came from, if an upload had one. */
  origin?: string | null;
  /** The hash of the path that it came from; empty: it had none; null: it predates 0.9. */
  path_hash?: string | null;
  /** How many parts of each kind were not read, such as `pictures` or `attachments`. */
  unread?: Record<string, number>;
  /** The version of the reader that made its text and passages. */
  reader_version?: number;
  /** True: this node has a better reader, which reads the same bytes anew if you add them again. */
  outdated?: boolean;
  /** The page that `text` is; null: it is the whole file. */
  page: number | null;
  /** Plain text or Markdown; in a whole file, a form feed ends each page. */
  text: string;
}

/** Facts of many sessions. */
export interface FoundFacts {
  /** The facts found. */
  facts: Array<FoundFact>;
}

/** A pinned fact, and whose it is. */
export interface FoundFact {
  id: string;
  /** The text. */
  fact: string;
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  index: number;
  /** When it was pinned. */
  pinned_at: string;
  /** Null: it is a fact of the user, not of a session. */
  session_id: string | null;
  /** The user it belongs to. */
  user_id: string | null;
  /** The agent of its session. */
  agent_id: string | null;
  /** The project that it belongs to. */
  project: string | null;
}

/** A fact to pin. */
export interface NewFact {
  /** Not blank; at most 256 KiB in UTF-8. */
  fact: string;
  /** Makes the write idempotent; default: a generated id. */
  id?: string | null;
  /** The owner and metadata of the session, if this write creates it. */
  session?: Owner | null;
  /**
   * Id of a fact to erase in the same step, which the new fact may reuse; also needs the right `forget`. An unknown
   * id is 404 `fact_not_found`, unless the new fact exists already.
   */
  replaces?: string | null;
}

/** A session's facts in the order of pinning. */
export interface FactList {
  /** The facts. */
  facts: Array<FactView>;
}

/** Statements to record together: all of them or none. */
export interface NewStatements {
  /** The statements. */
  statements: Array<NewStatement>;
  /** The owner and metadata of the session, if this write creates it. */
  session?: Owner | null;
}

/** Something that is true, or was: `subject` `relation` `object`, as in `user` `lives_in` `Porto`. */
export interface NewStatement {
  /** Whom or what it is about; empty or `user`: the user. */
  subject?: string | null;
  /** What is said of the subject, such as `lives_in`. */
  relation: string;
  /** The value, such as `Porto`. */
  object: string;
  /**
   * There is one object at a time: this one ends what was said before with the same subject and relation. Left out:
   * true for `lives_in`, `works_at`, `works_as`, `named`, `age`, `birthday`, `married_to`, `email`, `phone` and
   * `address`.
   */
  replaces?: boolean | null;
  /** When it became true; default: the time of its message, else now. */
  valid_from?: string | null;
  /** The first moment at which it is no longer true. */
  valid_to?: string | null;
  /** A later statement with the same id corrects this one. */
  id?: string | null;
  /** Its source message. */
  message_id?: string | null;
  /** In a statement about a user: the session of `message_id`. */
  session_id?: string | null;
}

/** The results, in the order of the statements. */
export interface StatementsDone {
  /** One result per statement. */
  statements: Array<StatementDone>;
}

/** The result of recording a statement. */
export interface StatementDone {
  id: string;
  index: number;
  /** `changed`: the id belonged to another statement; `duplicate`: nothing was written. */
  status: "changed" | "created" | "duplicate";
  /** Objects that were current until now: the latest 20, and none for a key without the right `read`. */
  ended: Array<string>;
  /** Other objects of the same subject and relation that are still current, limited like `ended`. */
  beside: Array<string>;
  /** Set if `beside` is not empty and `replaces` was omitted. */
  warning?: string | null;
}

/** The knowledge of a session, as a graph. */
export interface KnowledgeView {
  session_id: string;
  /** The entities that the edges mention. */
  entities: Array<EntityView>;
  /** The statements, as edges between entities. */
  edges: Array<EdgeView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor?: string | null;
}

/** Statements about a user to record together: all of them or none. */
export interface NewUserStatements {
  /** The statements. */
  statements: Array<NewStatement>;
}

/** What is known of a user, in all sessions. */
export interface UserKnowledgeView {
  user_id: string;
  /** The entities that the edges mention. */
  entities: Array<EntityView>;
  /** The statements, as edges between entities. */
  edges: Array<EdgeView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor?: string | null;
}

/** A page of notes, the last one recorded first. */
export interface NoteList {
  /** The notes on this page. */
  notes: Array<NoteView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** A fact about the user that a model has noted from one message. */
export interface NoteView {
  id: string;
  /** What the model noted. */
  text: string;
  /** The category of the note. */
  kind: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  /** The words of the message that say it. */
  quote: string;
  /** Model-written requests that need the note; they lead a search to its message. */
  cues?: Array<string>;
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
  /** The chat model that wrote it. */
  model: string;
  /** False: the model failed its check, so the note is in no context. */
  trusted: boolean;
}

/** A note that another one has replaced. */
export interface ReplacedNote {
  id: string;
  /** What the note said. */
  text: string;
}

/** What to change in a note; omitted fields stay. */
export interface NoteCorrection {
  /** The new text; a corrected note is trusted, and is not an edge of the knowledge graph. */
  text?: string;
  /** The new category. */
  kind?: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  /** The earlier note that it replaces, or all of them; null: none. */
  replaces?: string | Array<string> | null;
}

/** The state of learning for a tenant. */
export interface LearningStatus {
  /** Null: the node has no chat model, and learns nothing. */
  model: string | null;
  /** The result of the model's check. */
  check: ModelCheckView | null;
  /** Whether the model reads the tenant's messages. */
  enabled: boolean;
  /** The tenant's extra instructions for the model. */
  instructions: string;
  /** Notes of these kinds are not recorded. */
  excluded_kinds: Array<"diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work">;
  /** Whether events and plans get notes. */
  events?: boolean;
  /** The model's tokens that the tenant has used today. */
  tokens_today: number;
  /** The daily budget; null: there is none. */
  tokens_per_day: number | null;
  /** New messages that wait to be read; only the leader knows. */
  pending_messages: number | null;
  /** Why nothing can be read at the moment; only the leader knows. */
  waiting_for: string | null;
  /** Messages that the model kept failing on, in the sessions that the caller can read. */
  skipped_messages?: number;
  /** These messages by reason: `refused`, `timeout`, `too_long`, `unusable`, `failed`, `unknown`. */
  skipped_by_reason?: Record<string, number>;
  /** Notes that the checks dropped, in the same sessions. */
  dropped_notes?: number;
  /** These notes by reason: `form`, `quote`, `secret`, `duplicate`, `kind`, `excess`, `cue`, `group`. */
  dropped_by_reason?: Record<string, number>;
}

/** The result of the model's check. */
export interface ModelCheckView {
  /** `failed`: its notes are listed, but in no context. */
  status: "failed" | "off" | "passed" | "pending";
  /** Penalty points for missed and wrong notes. */
  points: number | null;
  /** The most points with which a model passes. */
  points_max: number;
}

/** What a tenant wants learned; omitted fields stay. */
export interface LearningSettingsChange {
  /** Whether the model reads the tenant's messages. */
  enabled?: boolean;
  /** Extra instructions for the model, added after its rules. */
  instructions?: string;
  /** Notes of these kinds are not recorded. */
  excluded_kinds?: Array<"diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work">;
  /** Whether events and plans get notes. */
  events?: boolean;
}

/** What a request to learn has achieved, and what is left. */
export interface LearningProgress {
  /** The notes recorded since the request began, or since `after`, oldest first; 1 000 at most. */
  notes: Array<NoteView>;
  /** User messages that are still unread; repeat the request until this is 0. */
  pending_messages: number;
  /** Model calls needed for the pending messages. */
  estimated_calls: number;
  /** Tokens needed for the pending messages. */
  estimated_tokens: number;
  /** Why nothing can be read at the moment. */
  waiting_for: string | null;
  /** With `skipped`: the value of `until` for repeating the request. */
  until?: number | null;
}

/** A question about a user's memory. */
export interface Question {
  /** What to answer. */
  question: string;
  /** The budget of the context that the model reads. */
  max_tokens?: number;
  /** What `last week` is relative to; else the clock. */
  now?: string | null;
}

/** A model's answer from memory. */
export interface AnswerView {
  /** The model's answer; empty if memory had nothing to read. */
  answer: string;
  /** Whether it has a valid citation; else do not rely on it. */
  supported: boolean;
  /** What the answer is based on. */
  citations: Array<CitationView>;
  /** What the answer cost. */
  usage: TokenUsageView;
}

/** Words of the memory that an answer is based on. */
export interface CitationView {
  /** Checked to be in the cited item. */
  quote: string;
  /** The section of the context that has the item. */
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  /** The id of the message, note, fact, statement or summary. */
  id: string;
  /** Null: the item belongs to the user, not to a session. */
  session_id: string | null;
  /** The message, or the one that a note comes from. */
  message_id: string | null;
  /** The time of the cited item. */
  timestamp: string;
}

/** The tokens of a call of the model. */
export interface TokenUsageView {
  /** Tokens that the model read. */
  input_tokens: number;
  /** Tokens that the model wrote. */
  output_tokens: number;
}

/** A question about a session's memory. */
export interface SessionQuestion {
  /** What to answer. */
  question: string;
  /** The budget of the context that the model reads. */
  max_tokens?: number;
  /** What `last week` is relative to; else the clock. */
  now?: string | null;
  /** Whose sessions memories come from. */
  scope?: "agent" | "session" | "user";
}

/** A page of summaries. */
export interface SummaryList {
  /** The summaries on this page. */
  summaries: Array<SummaryView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** A summary. Its messages can still be listed and found; only the conversation of a context shows it instead. */
export interface SummaryView {
  id: string;
  /** The summary. */
  text: string;
  /** The length of its text in cl100k_base tokens. */
  tokens: number;
  /** When it was written. */
  created_at: string;
  created_at_index: number;
  /** The consecutive messages that it covers. */
  consumed_message_ids: Array<string>;
  /** The number of those messages. */
  consumed_count: number;
  /** `timestamp` of the first of them. */
  first_timestamp: string;
  /** `timestamp` of the last of them. */
  last_timestamp: string;
  /** The summarizer that wrote it. */
  model: string;
  /** The version of the summarizer's prompt. */
  prompt_version: string;
}

/** How to summarize. */
export interface Consolidate {
  /** Also replace the existing summaries, as after a change of the summarizer. */
  again?: boolean;
}

/** A session is being summarized. */
export interface Consolidation {
  /** The work continues in the background. */
  status: "consolidation enqueued";
  /** How many messages are to be summarized, as of now. */
  messages: number;
}

/** The job that runs on this node, or the last one of this kind. */
export interface JobView {
  /** The kind of job. */
  what: "verify" | "all" | "lancedb" | "projections" | "redis" | null;
  /** `none`: no such job has run yet. */
  state: "done" | "failed" | "none" | "running";
  /** The current step. */
  step: string;
  /** How much of `total` is done. */
  done: number;
  /** The size of the step, in entries, rows or sessions. */
  total: number;
  /** When the job started. */
  started_at: string | null;
  /** Null until the job has ended. */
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
  /** The store that differs. */
  projection: "lancedb" | "primary" | "redis";
  /** The read model. */
  model: string;
  /** Null: the key belongs to no session. */
  session_id: string | null;
  /** The key within the session; empty: the session itself. */
  key: string;
  /** The log entry that set the expected value; 0: no single one. */
  index: number;
  /** How it differs. */
  what: string;
}

/** Which read models to drop and rebuild. */
export interface RebuildWanted {
  /** `projections`: the read models; `all`: one store after the other, Redis only if there is one. */
  what: "all" | "lancedb" | "projections" | "redis";
}

/** The embedder to switch to. The API key of its server belongs in the settings of the nodes, never here. */
export interface ReembedWanted {
  /** The kind of embedder. */
  embedder: "builtin" | "minilm" | "multilingual" | "openai";
  /** For `openai`: a model of the server. */
  model?: string | null;
  /** Length of a vector; needed for models whose vector size engram does not know. */
  dimension?: number | null;
  /**
   * For `openai`: another server than `OPENAI_BASE_URL`, on the node's machine or in `ENGRAM_EMBEDDER_HOSTS`; it is
   * sent no key.
   */
  base_url?: string | null;
}

/** The progress of a re-embedding, as this node sees it. */
export interface MoveView {
  /** None: no re-embedding since the node started. */
  state: "done" | "none" | "running";
  /** The model for new and re-embedded messages. */
  model: string;
  /** Length of the model's vectors. */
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

/** How far this node has embedded files and notes. */
export interface RecordEmbeddingStatus {
  /** The model in use. */
  model: string;
  /** Files that lack its vectors. */
  files: EmbeddingBacklog;
  /** Notes that lack its vectors. */
  notes: EmbeddingBacklog;
  /** Passages and notes that it refused: they are found by their words. */
  refused: number;
  /** Why the work is paused; it resumes by itself. */
  error: string | null;
}

/** Files or notes without vectors of the embedder in use. The built-in vectors stand in for them. */
export interface EmbeddingBacklog {
  /** False: the embedder is a server, and `ENGRAM_EMBEDDER_SENDS` does not name this kind. */
  allowed: boolean;
  /** Those that the node is going to embed. */
  pending: number;
  /** Those that it may not send: the kind is not allowed, or they are older than the setting. */
  withheld: number;
  /** About the size of their text. */
  withheld_bytes: number;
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
  /**
   * What `left_out` has of the source's state of learning: its settings, if the tenant has its own, its spending,
   * and the result of its model's check.
   */
  not_taken_over?: Array<"learning_check" | "learning_settings" | "learning_usage">;
}

/** A line that was left out. */
export interface ImportRefusal {
  /** Its line number. */
  line: number;
  session_id: string;
  /** The error code. */
  code: "fact_conflict" | "message_conflict" | "message_deleted" | "session_conflict";
  /** The reason, for people. */
  detail: string;
}

/** Recalls, newest first. */
export interface RecallList {
  /** The contexts and searches. */
  recalls: Array<RecallView>;
}

/**
 * A context, a search or a look-up that this node served. Repeated with its parameters, `as_of` and `now`, it
 * gives the same result, less what was forgotten.
 */
export interface RecallView {
  /** `X-Request-ID` of the response. */
  request_id: string;
  /** When the request was served. */
  at: string;
  /** The kind of request. */
  kind: "context" | "look_up" | "search";
  /** Null: it was asked of a user or an agent. */
  session_id: string | null;
  /** The first 8 000 characters of the query; null: none was sent. */
  query: string | null;
  /** What was searched for: the query, or else the user's last message. */
  meant: string | null;
  /** Of a request without a query: that message. The prompts of a turn share it. */
  question_id?: string | null;
  /** The model's calls of `search_memory` since that message. */
  look_up_count?: number;
  /** The other parameters of the request; lists and objects as JSON text. */
  parameters: Record<string, string | number | boolean | null>;
  /** The names of the `parameters` that are JSON text, such as `without`. */
  json_parameters?: Array<string>;
  /** The log index that it read at: a value for `as_of`. */
  index: number;
  /**
   * The time that the query was relative to: a value for `now`. Pass it unchanged: `Z` leaves the user's time zone,
   * and `+00:00` sets UTC.
   */
  now: string;
  /** The length of the context; null for a search. */
  tokens: number | null;
  /** The number of items in the context, or of hits. */
  results: number;
  /** The duration in milliseconds. */
  took_ms: number;
  /** The id of its trace; null: tracing is off. */
  trace_id: string | null;
  /**
   * Tells whether a repeated context has the same items: the CRC-32 of a line `INDEX TOKENS ID` for each, those of
   * `look_ups` last, in UTF-8; null for a search.
   */
  checksum?: number | null;
}

/** A tenant's use of one node over time. */
export interface UsageView {
  /** The node that has counted; null: it is in no cluster. */
  node_id: number | null;
  /** When the node started; the steps before that are all 0. */
  counted_since: string;
  /** The length of a step, in seconds. */
  step_s: number;
  /** Oldest first; the last one is under way. */
  steps: Array<UsageStepView>;
}

/** What a node did for a tenant in one minute, hour or day. */
export interface UsageStepView {
  /** When the step begins. */
  start: string;
  /** The messages, facts, statements and documents that were stored, including imported ones. */
  writes: number;
  /** The contexts and searches that programs requested; those of a browser do not count. */
  recalls: number;
  /** The tokens that chat models read for notes, answers and summaries; estimated if their server reports none. */
  input_tokens: number;
  /** The tokens that they wrote. */
  output_tokens: number;
}

/** A page of the log as it was at `index`. Where `next_cursor` is null, the next events are after `index`. */
export interface EventPage {
  /** The events on this page. */
  events: Array<EventView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
  /** Once `next_cursor` is null, pass this as `after` to get later events. */
  index: number;
}

/** The cluster, as one node knows it. */
export interface ClusterView {
  /** The id of the node that responds. */
  node_id: number;
  /** Null until the node belongs to a cluster. */
  cluster_id: string | null;
  /** The node's role; a node without a cluster is a learner. */
  role: "Candidate" | "Follower" | "Leader" | "Learner";
  /** Null while no leader is known. */
  leader_id: number | null;
  /** The current Raft term. */
  term: number;
  /** The last entry that this node knows to be committed. */
  commit_index: number;
  /** The last entry of this node's log. */
  last_log_index: number;
  /** The log index that reads on this node see. */
  last_applied_index: number;
  /** The log index of the newest snapshot; a follower that is too far behind gets a snapshot up to here. */
  base_index: number;
  /** A change of the membership is under way. */
  is_joint: boolean;
  /** Voters and learners; empty until the node belongs to a cluster. */
  members: Array<ClusterMember>;
  /** Nodes that this one cannot talk to. */
  refusals: Array<Refused>;
  /** Checksums of its read models; null until they were taken. */
  digests: DigestsView | null;
  /**
   * Why this node cannot take part, and what to do: it was removed, has another disk than the cluster knows, or
   * reaches no majority; null: it can.
   */
  trouble?: string | null;
  /** The last 20 elections that this node has seen since it started, the latest first. */
  elections?: Array<ElectionView>;
}

/** A member of the cluster; what only the leader knows is null elsewhere. */
export interface ClusterMember {
  /** Its node id. */
  id: number;
  /** Its Raft address. */
  addr: string;
  /** Its address for clients; null: not known. */
  http_addr: string | null;
  /** False: it is a learner. */
  voter: boolean;
  /** The last entry of the leader's log that it has on disk. */
  last_log_index: number | null;
  /** The leader heard from it recently. */
  active: boolean | null;
  /** How the leader replicates to it: probe, replicate or snapshot. */
  state: string | null;
  /** Why this node has no connection to it; null: it has one. */
  away?: string | null;
  /** The log index of the last digests of its read models; null: not known here. */
  digest_index?: number | null;
  /** Whether its read models equal this node's; null: not known, or the digests are of different indexes. */
  agrees?: boolean | null;
}

/** A node that this one cannot connect to, because one of the two rejects the other. */
export interface Refused {
  /** The other node. */
  node_id: number;
  /** Why, such as another cluster or another disk. */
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
  /** The Raft term. */
  term: number;
  /** The node that won. */
  leader_id: number;
  /** When this node learned the outcome. */
  at: string;
}

/** A node to add, at any address; the other nodes need no configuration for it. */
export interface NewLearner {
  /** The id of the new node. */
  node_id: number;
  /** Its Raft address for the other nodes: host:port. */
  addr: string;
  /** Its address for clients; by default the one it advertises. */
  http_addr?: string | null;
}

/** The new set of voters. */
export interface Membership {
  /** The new voters; each must be a voter or a learner already. */
  members: Array<number>;
  /** Voters that are left out stay as learners. */
  retain?: boolean;
  /** Learners to remove; the others stay. */
  remove?: Array<number>;
}

/** The node to transfer leadership to. */
export interface Transfer {
  /** A voter; by default the most up-to-date one. */
  node_id?: number | null;
}

/** The new leader. */
export interface Transferred {
  /** The node that leads now. */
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
  /** What the key may do. */
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  /** Restricts the key to the sessions of this user. */
  user_id?: string | null;
  /** Restricts the key to the sessions of this agent. */
  agent_id?: string | null;
  /** Restricts the key to sessions whose ids have this prefix. */
  session_prefix?: string | null;
  /** When the key expires; default: never. */
  expires_at?: string | null;
}

/** A new key. */
export interface KeyMadeView {
  id: string;
  /** A human-readable label. */
  name: string;
  /** The tenant that the key belongs to. */
  tenant: string;
  /** What the key may do. */
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  /** The user that the key is restricted to. */
  user_id: string | null;
  /** The agent that the key is restricted to. */
  agent_id: string | null;
  /** The prefix of session ids that the key is restricted to. */
  session_prefix: string | null;
  /** When it was created. */
  made_at: string;
  /** Null: it does not expire. */
  expires_at: string | null;
  /** Whether it was revoked. */
  revoked: boolean;
  /** The day of its last use, in UTC; null: never. */
  last_used: string | null;
  /** The key itself: it is not shown again. */
  key: string;
  /** The fields of the request that the node does not know. */
  ignored_fields?: Array<string>;
}

/** The keys of a tenant, in order of creation. */
export interface KeyList {
  /** The keys, including revoked and expired ones. */
  keys: Array<KeyView>;
}

/** A key, without its secret. */
export interface KeyView {
  id: string;
  /** A human-readable label. */
  name: string;
  /** The tenant that the key belongs to. */
  tenant: string;
  /** What the key may do. */
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  /** The user that the key is restricted to. */
  user_id: string | null;
  /** The agent that the key is restricted to. */
  agent_id: string | null;
  /** The prefix of session ids that the key is restricted to. */
  session_prefix: string | null;
  /** When it was created. */
  made_at: string;
  /** Null: it does not expire. */
  expires_at: string | null;
  /** Whether it was revoked. */
  revoked: boolean;
  /** The day of its last use, in UTC; null: never. */
  last_used: string | null;
}

/** How to rotate a key. */
export interface Rotation {
  /** Seconds for which the old key stays valid. */
  overlap_s?: number;
}

/** The caller, and what the request's key may do. */
export interface Me {
  /**
   * `open`: the node has no keys and requires none; `keyed`: it requires one; `optional` and `off`: as set by
   * `ENGRAM_AUTH`.
   */
  mode: "keyed" | "off" | "open" | "optional";
  /** The caller's tenant. */
  tenant: string;
  /** What the caller may do. */
  rights: Array<"backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write">;
  /** The caller's key; null: none was needed, or it is the operator key of the settings. */
  key: KeyView | null;
  /** The user that the key or token is restricted to. */
  user_id: string | null;
  /** The agent that the key or token is restricted to. */
  agent_id: string | null;
  /** The prefix of session ids that the key or token is restricted to. */
  session_prefix: string | null;
  /** When the key or token expires; null: never. */
  expires_at: string | null;
}

/** A page of tenants, in order of creation. */
export interface TenantList {
  /** The tenants on this page. */
  tenants: Array<TenantView>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** A tenant, with its usage and its quotas. */
export interface TenantView {
  /** The tenant's name. */
  name: string;
  /** When it was created; null for the default tenant. */
  made_at: string | null;
  /** The number of its sessions. */
  sessions: number;
  /** The number of its messages. */
  messages: number;
  /** The size of its messages, documents, statements, notes and files, in UTF-8. */
  bytes: number;
  /** The number of its valid keys. */
  keys: number;
  /** Its quotas. */
  limits: Quotas;
  /** It is closed, and its remaining data is being deleted. */
  deleted: boolean;
  /** The size of replaced documents, notes and files that this node still keeps; no quota counts it. */
  old_version_bytes?: number;
}

/** The quotas of a tenant; null: no limit. */
export interface Quotas {
  /** Requests per second, counted by each node. */
  requests_per_s?: number | null;
  /** The most messages. */
  messages?: number | null;
  /** The most bytes of messages, documents, statements, notes and files. */
  bytes?: number | null;
  /** The most sessions. */
  sessions?: number | null;
  /** The most valid keys. */
  keys?: number | null;
}

/** A tenant that was created or changed. */
export interface TenantStoredView {
  /** The tenant's name. */
  name: string;
  /** When it was created; null for the default tenant. */
  made_at: string | null;
  /** The number of its sessions. */
  sessions: number;
  /** The number of its messages. */
  messages: number;
  /** The size of its messages, documents, statements, notes and files, in UTF-8. */
  bytes: number;
  /** The number of its valid keys. */
  keys: number;
  /** Its quotas. */
  limits: Quotas;
  /** It is closed, and its remaining data is being deleted. */
  deleted: boolean;
  /** The size of replaced documents, notes and files that this node still keeps; no quota counts it. */
  old_version_bytes?: number;
  /** The fields of the request that the node does not know. */
  ignored_fields?: Array<string>;
}

/** A page of users, in no particular order. */
export interface UserList {
  /** The users on this page. */
  users: Array<ListedUser>;
  /** Pass it as `cursor` to get the next page; null on the last page. */
  next_cursor: string | null;
}

/** A user in a list. */
export interface ListedUser {
  user_id: string;
}

/** A user. */
export interface UserView {
  user_id: string;
  /** When the oldest stored data was written. */
  created_at: string;
  /** When the user's data last changed. */
  updated_at: string;
  /** How much is stored. */
  counts: UserCounts;
}

/** How much is kept of a user. */
export interface UserCounts {
  /** The number of sessions. */
  sessions: number;
  /** The messages in all sessions. */
  messages: number;
  /** The facts of the user and of the user's sessions. */
  facts: number;
  /** The documents in the user's namespaces. */
  documents: number;
  /** The user's files. */
  files?: number;
}

/** What was forgotten with a user. */
export interface UserGone {
  /** Ids of the deleted sessions; 10 000 at most. */
  sessions: Array<string>;
  /** How many sessions were deleted. */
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
  /** Makes the write idempotent; default: a generated id. */
  id?: string | null;
  /**
   * Id of a fact to erase in the same step, which the new fact may reuse; also needs the right `forget`. An unknown
   * id is 404 `fact_not_found`, unless the new fact exists already.
   */
  replaces?: string | null;
}

/** A subject to look for, or a speaker. */
export interface MentionQuery {
  /** The few words that name it, such as `door code`; a sentence must have them all, except stop words. */
  subject?: string | null;
  /** Instead: the messages with exactly this `name`, and the replies to them. */
  speaker?: string | null;
}

/** Everything that mentions a subject. */
export interface MentionList {
  /** What to erase in order to forget the subject. */
  mentions: Array<MentionView>;
  /** What may be about something else, or has much else in it. */
  optional: Array<MentionView>;
  /** How many more are optional, beyond 20 000 items in all. */
  optional_left_out?: number;
}

/** Something stored that mentions a subject. */
export interface MentionView {
  /** Names this version for erasing; null: `why` says how else to erase it. */
  ref: string | null;
  /** What it is. */
  kind: "document" | "fact" | "file" | "message" | "note" | "session" | "statement" | "summary";
  /** Its id; a document's key, or a file's name. */
  id: string;
  /** Its session; null: it is in none. */
  session_id: string | null;
  /** The labels of a document's namespace. */
  namespace: Array<string> | null;
  /** The agent of its session, namespace or file. */
  agent_id: string | null;
  /** Who wrote a message. */
  role: "assistant" | "system" | "tool" | "user" | null;
  /** Its text and fields; of a long item or an old version, the part that it is listed for. */
  text: string;
  /** The length of the whole text that erasing it removes. */
  characters: number;
  /** When it was stored. */
  at: string;
  /** Why it is listed, for programs. */
  reason: "agent_file" | "answers" | "current_turn" | "derived" | "names" | "nearby" | "old_version" | "other_person" | "passing" | "related" | "repeats" | "reply" | "same_detail" | "session_metadata" | "similar" | "speaker" | "summary_only" | "system_prompt" | "tool_call";
  /** The same for people. */
  why: string;
  /** The `ref` of each listed message that takes it along. */
  erased_with: Array<string>;
}

/** The listed items to erase. */
export interface MentionRefs {
  /** The `ref` of each. */
  refs: Array<string>;
}

/** What became of the items. */
export interface MentionsGone {
  /** How many the request erased; with an `Idempotency-Key`, in all its attempts. */
  erased: number;
  /** How many were erased before. */
  already_gone: number;
  /** How many stay because they were changed after the listing: list again. */
  changed: number;
  /** How many summaries stay because none of their messages was erased. */
  kept: number;
}

/** What went wrong: RFC 9457 problem details. */
export interface Problem {
  /** `urn:engram:problem:` and the code. */
  type: string;
  /** What the code means. */
  title: string;
  /** The HTTP status. */
  status: number;
  /** Names the field, its value and the limit. */
  detail: string;
  /** The stable error code, for programs. */
  code: string;
  /** Finds the request in the node's output. */
  request_id: string;
  /** With `not_ready` of `GET /ready`: all dependencies. */
  dependencies?: Array<DependencyView>;
  /** With `unreadable_file`: `blank` if it is empty, or only pictures. */
  reason?: string;
}
