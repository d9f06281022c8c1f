// Made by tools/console_types.py from the OpenAPI document.
export interface AnswerView {
  answer: string;
  supported: boolean;
  citations: CitationView[];
  usage: TokenUsageView;
}

export interface CandidateExplained {
  id: string;
  session_id: string;
  role?: "assistant" | "system" | "tool" | "user" | null;
  timestamp?: string | null;
  index?: number | null;
  excerpt?: string;
  outcome: "asked" | "budget" | "conversation" | "memory" | "other_prompt" | "private" | "repeats" | "threshold" | "top_k" | "unrelated" | "withheld";
  reason?: "answer" | "carried" | "ending" | "follow_up" | "guess" | "later" | "match" | "plea" | "previous_conversation" | "private" | "request" | "time";
  anchor?: MessageReference | null;
  tokens: number;
  tokens_left: number;
  score: number;
  fit?: number | null;
  search: HitExplained | null;
  rules?: string[];
  name?: string | null;
  shared_by?: string | null;
}

export interface ChangedDocument {
  key: string;
  index: number;
  value: Record<string, unknown> | null;
  index_before: number | null;
  value_before: Record<string, unknown> | null;
}

export interface ChangedRecord {
  before: RecordVersion | null;
  after: RecordVersion;
}

export interface ChatComparison {
  needs_earlier: boolean;
  missing: MissingMessage[];
  rewind: PlannedRewind | null;
  warning: string | null;
  last_id: string | null;
  latest: MessageView[];
}

export interface ChatMessage {
  role: "assistant" | "system" | "tool" | "user" | "developer" | "function";
  content?: string | Record<string, unknown>[] | null;
  id?: string | null;
  name?: string | null;
  timestamp?: string | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  data?: unknown;
  session?: SessionIfNew | null;
  private?: boolean | null;
  reply_to?: string | null;
  tool_calls?: Record<string, unknown>[] | null;
  tool_call_id?: string | null;
}

export interface ChunkView {
  start: number;
  end: number;
  vector?: string;
}

export interface CitationView {
  quote: string;
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  id: string;
  session_id: string | null;
  message_id: string | null;
  timestamp: string;
}

export interface ClusterMember {
  id: number;
  addr: string;
  http_addr: string | null;
  voter: boolean;
  last_log_index: number | null;
  active: boolean | null;
  state: string | null;
  away?: string | null;
  digest_index?: number | null;
  agrees?: boolean | null;
}

export interface ClusterView {
  node_id: number;
  cluster_id: string | null;
  role: "Candidate" | "Follower" | "Leader" | "Learner";
  leader_id: number | null;
  term: number;
  commit_index: number;
  last_log_index: number;
  last_applied_index: number;
  base_index: number;
  is_joint: boolean;
  members: ClusterMember[];
  refusals: Refused[];
  digests: DigestsView | null;
  trouble?: string | null;
  elections?: ElectionView[];
}

export interface ConflictList {
  conflicts: ConflictView[];
}

export interface ConflictView {
  from: string;
  relationship_type: string;
  targets: string[];
  statements: EdgeView[];
}

export interface Consolidate {
  again?: boolean;
}

export interface Consolidation {
  status: "consolidation enqueued";
  messages: number;
}

export interface Context {
  context: string;
  tokens: number;
  max_tokens: number;
  sections: Part[];
  omitted: LeftOut[];
  index: number;
  arguments?: Record<string, unknown> | null;
  look_ups?: LookUpView[] | null;
  degraded?: boolean;
  explain?: ContextExplained | null;
}

export interface ContextBody {
  max_tokens?: number | null;
  similarity_threshold?: number | null;
  long_term_top_k?: number | null;
  query?: string | null;
  now?: string | null;
  time_zone?: string | null;
  today?: boolean | null;
  explain?: boolean | null;
  format?: "block" | "text" | null;
  rerank?: boolean | null;
  profile?: boolean | null;
  files?: "always" | "off" | "relevant" | null;
  recall?: "broad" | "full" | "off" | "strict" | null;
  project?: string | null;
  max_matches?: number | null;
  prompt?: "anthropic" | "openai" | "responses" | null;
  system?: string | null;
  cache_markers?: boolean | null;
  memory_role?: "system" | "user" | null;
  private?: "always" | "never" | "when_asked" | null;
  keep_tools?: string[] | null;
  shared?: string[] | null;
  memory_tool?: boolean | null;
  agent_id?: string | null;
  user_id?: string | null;
  conversation?: string | null;
  other_agent_ids?: string[] | null;
  without?: ContextWithout | null;
  turns?: ContextTurns | null;
}

export interface ContextChange {
  query: string;
  before: string | null;
  after: string;
  added: Shown[];
  removed: Shown[];
}

export interface ContextExplained {
  query: string | null;
  candidates: CandidateExplained[];
  search: ScopeExplained | null;
  took_ms: Record<string, number>;
  vectors?: Record<string, string[]>;
  stores?: Record<string, "primary" | "redis">;
  shared_without_memory?: string[];
  without_text?: MessagesWithoutText | null;
}

export interface ContextTurns {
  count?: number | null;
  strict?: boolean | null;
}

export interface ContextWithout {
  sessions?: string[] | null;
  messages?: ExcludedMessage[] | null;
  facts?: string[] | null;
  statements?: string[] | null;
}

export interface Counts {
  messages: number;
  facts: number;
  tokens: number;
  summaries: number;
  summarized_messages: number;
}

export interface DeleteOp {
  namespace: string[];
  key: string;
  user_id?: string | null;
  agent_id?: string | null;
  if_index?: number | null;
}

export interface DeletedDocument {
  record: string;
  index: number;
}

export interface DeletedRecords {
  session_id: string;
  namespace: string[] | null;
  kinds: ("document" | "file" | "note" | "statement")[];
  index: number;
}

export interface DependencyView {
  name: string;
  ready: boolean;
  required: boolean;
  detail: string;
}

export interface DifferenceView {
  session_id: string;
  from_index: number;
  to_index: number;
  from_at: string | null;
  to_at: string | null;
  added: MessageView[];
  edited: MessageView[];
  updated: SessionView | null;
  deleted: Gone[];
  embedded: GotVectors[];
  pinned: FactView[];
  unpinned: Gone[];
  summarized: GotSummary[];
  visibility_before: "Private" | "Shared" | null;
  visibility_after: "Private" | "Shared";
  counts_before: Counts | null;
  counts_after: Counts;
  context?: ContextChange | null;
}

export interface DigestsView {
  index: number;
  models: Record<string, string>;
}

export interface DocumentFilter {
  and?: DocumentFilter[] | null;
  or?: DocumentFilter[] | null;
  not?: DocumentFilter | null;
  eq?: Record<string, unknown> | null;
  ne?: Record<string, unknown> | null;
  gt?: Record<string, string | number> | null;
  gte?: Record<string, string | number> | null;
  lt?: Record<string, string | number> | null;
  lte?: Record<string, string | number> | null;
  in?: Record<string, unknown[]> | null;
  contains?: Record<string, unknown> | null;
  icontains?: Record<string, string> | null;
}

export interface DocumentHitView {
  namespace: string[];
  key: string;
  value: Record<string, unknown>;
  index: number;
  created_at: string;
  updated_at: string;
  expires_at?: string;
  ttl_s?: number;
  score?: number;
  user_id?: string | null;
  agent_id?: string | null;
}

export interface DocumentName {
  namespace: string[];
  key: string;
  user_id?: string | null;
  agent_id?: string | null;
}

export interface DocumentOp {
  get?: DocumentName | null;
  put?: PutOp | null;
  delete?: DeleteOp | null;
  touch?: TouchOp | null;
  search?: DocumentsQuery | null;
  namespaces?: NamespacesQuery | null;
}

export interface DocumentOps {
  ops: DocumentOp[];
}

export interface DocumentResults {
  results: DocumentHitView[];
  namespaces_left_out?: number;
}

export interface DocumentView {
  namespace: string[];
  key: string;
  value: Record<string, unknown>;
  index: number;
  created_at: string;
  updated_at: string;
  expires_at?: string;
  ttl_s?: number;
}

export interface DocumentsDifferenceView {
  namespace: string[];
  from_index: number;
  to_index: number;
  from_at: string | null;
  to_at: string | null;
  changed: ChangedDocument[];
  deleted: DeletedDocument[];
}

export interface DocumentsDone {
  results: OpResult[];
}

export interface DocumentsQuery {
  prefix?: string[];
  query?: string | null;
  filter?: DocumentFilter | null;
  limit?: number;
  offset?: number;
  min_score?: number | null;
  questions_last?: boolean | null;
  user_id?: string | null;
  agent_id?: string | null;
}

export interface EdgeView {
  from: string;
  relationship_type: string;
  to: string;
  id: string | null;
  valid_from: string;
  valid_to: string | null;
  current: boolean;
  by: "client" | "model" | "rules";
  sources: Source[];
}

export interface ElectionView {
  term: number;
  leader_id: number;
  at: string;
}

export interface EmbeddingBacklog {
  allowed: boolean;
  pending: number;
  withheld: number;
  withheld_bytes: number;
}

export interface EntityPage {
  entity_name: string;
  related: RelatedView[];
}

export interface EntitySources {
  entity_name: string;
  sources: string[];
}

export interface EntityView {
  name: string;
  entity_type: "Organization" | "Other" | "Person" | "Place";
  attributes?: Record<string, string>;
}

export interface EventHistory {
  events: EventView[];
  next_cursor: string | null;
  previous_cursor?: string | null;
}

export interface EventPage {
  events: EventView[];
  next_cursor: string | null;
  index: number;
}

export interface EventView {
  index: number;
  position: number;
  type: "FactPinned" | "FactUnpinned" | "MessageAppended" | "MessageDeleted" | "MessageEdited" | "MessageEmbedded" | "MessagesSummarized" | "OwnerChanged" | "RecordDeleted" | "RecordPut" | "SessionChanged" | "SessionCreated" | "SessionDeleted" | "SessionExpired" | "UserForgotten" | "VisibilityChanged" | "WorkAbandoned";
  at: string;
  session_id: string;
  namespace?: string[];
  refused?: boolean;
  agent_id?: string;
  user_id?: string;
  project?: string;
  message_id?: string;
  fact_id?: string;
  summary_id?: string;
  message_ids?: string[];
  role?: "assistant" | "system" | "tool" | "user";
  name?: string;
  text?: string;
  tokens?: number;
  occurred_at?: string;
  metadata?: Record<string, string | number | boolean | unknown[] | null>;
  data?: unknown;
  original?: unknown;
  utc_offset_min?: number;
  private?: boolean;
  recall?: boolean;
  blank?: boolean;
  source_index?: number;
  model?: string;
  dimension?: number;
  chunks?: ChunkView[];
  visibility?: "private" | "shared";
  work?: "embedding" | "extraction" | "summary";
  error?: string;
  attempts?: number;
  prompt_version?: string;
  collection?: string;
  key?: string;
  record?: string;
  value?: Record<string, unknown>;
  paths?: string[];
  expires_at?: string;
  expected_index?: number;
  last_index?: number;
  user_digest?: string;
}

export interface ExchangeView {
  replies: string[];
  is_complete: boolean;
  is_private: boolean;
}

export interface ExcludedMessage {
  session_id: string;
  id: string;
}

export interface FactList {
  facts: FactView[];
}

export interface FactView {
  id: string;
  fact: string;
  tokens: number;
  index: number;
  pinned_at: string;
}

export interface FileList {
  files: FileView[];
  next_cursor: string | null;
}

export interface FileStored {
  name: string;
  user_id: string | null;
  agent_id: string | null;
  format: string;
  size_bytes: number;
  text_bytes: number;
  sha256: string;
  pages: number | null;
  pages_without_text: number;
  created_at: string;
  updated_at: string;
  index: number;
  origin?: string | null;
  path_hash?: string | null;
  unread?: Record<string, number>;
  reader_version?: number;
  outdated?: boolean;
  status: "created" | "replaced" | "unchanged";
}

export interface FileText {
  name: string;
  user_id: string | null;
  agent_id: string | null;
  format: string;
  size_bytes: number;
  text_bytes: number;
  sha256: string;
  pages: number | null;
  pages_without_text: number;
  created_at: string;
  updated_at: string;
  index: number;
  origin?: string | null;
  path_hash?: string | null;
  unread?: Record<string, number>;
  reader_version?: number;
  outdated?: boolean;
  page: number | null;
  text: string;
}

export interface FileView {
  name: string;
  user_id: string | null;
  agent_id: string | null;
  format: string;
  size_bytes: number;
  text_bytes: number;
  sha256: string;
  pages: number | null;
  pages_without_text: number;
  created_at: string;
  updated_at: string;
  index: number;
  origin?: string | null;
  path_hash?: string | null;
  unread?: Record<string, number>;
  reader_version?: number;
  outdated?: boolean;
}

export interface FilesQuery {
  query: string;
  user_id?: string | null;
  agent_id?: string | null;
  project?: string | null;
  top_k?: number | null;
  explain?: boolean | null;
}

export interface Filter {
  and?: Filter[] | null;
  or?: Filter[] | null;
  not?: Filter | null;
  eq?: Record<string, string | number | boolean | null> | null;
  ne?: Record<string, string | number | boolean | null> | null;
  gt?: Record<string, string | number> | null;
  gte?: Record<string, string | number> | null;
  lt?: Record<string, string | number> | null;
  lte?: Record<string, string | number> | null;
  in?: Record<string, unknown[]> | null;
  contains?: Record<string, string | number | boolean> | null;
  after?: string | null;
  before?: string | null;
  roles?: ("assistant" | "system" | "tool" | "user")[] | null;
  since?: string | null;
  until?: string | null;
  metadata?: Record<string, string | number | boolean | null> | null;
}

export interface FindingView {
  projection: "lancedb" | "primary" | "redis";
  model: string;
  session_id: string | null;
  key: string;
  index: number;
  what: string;
}

export interface FoundFact {
  id: string;
  fact: string;
  tokens: number;
  index: number;
  pinned_at: string;
  session_id: string | null;
  user_id: string | null;
  agent_id: string | null;
  project: string | null;
}

export interface FoundFacts {
  facts: FoundFact[];
}

export interface GivenUp {
  embedding: number;
  summary: number;
}

export interface Gone {
  id: string;
  index: number;
}

export interface GotSummary {
  id: string;
  index: number;
  text: string;
  consumed_message_ids: string[];
}

export interface GotVectors {
  id: string;
  index: number;
  model: string;
}

export interface Health {
  status?: "ok";
}

export interface HitExplained {
  rank: number;
  similarity: number | null;
  evidence: Record<string, number>;
  lifts: Record<string, number>;
  total: number;
  key?: KeyExplained | null;
}

export interface HitSource {
  user_id?: string | null;
  agent_id?: string | null;
  project?: string | null;
  session_id?: string | null;
  message_id?: string | null;
}

export interface HitView {
  text: string;
  score: number;
  id: string;
  session_id: string;
  role: "assistant" | "system" | "tool" | "user";
  timestamp: string;
  index: number;
  kind?: "facts" | "files" | "messages" | "notes" | "statements" | null;
  source?: HitSource | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null>;
  passage?: string | null;
  current?: boolean;
  valid_to?: string | null;
  file?: string | null;
  page?: number | null;
  heading?: string | null;
  headings?: string[] | null;
  times?: number;
  explain?: HitExplained | null;
  private?: boolean;
  call?: string | null;
  name?: string | null;
}

export interface ImportRefusal {
  line: number;
  session_id: string;
  code: "fact_conflict" | "message_conflict" | "message_deleted" | "session_conflict";
  detail: string;
}

export interface Imported {
  last_line: number;
  entries: number;
  recorded: number;
  there: number;
  forgotten: number;
  left_out: number;
  unwanted: number;
  refused: number;
  refusals: ImportRefusal[];
  index: number | null;
  not_taken_over?: ("learning_check" | "learning_settings" | "learning_usage")[];
}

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
  message_id?: string | null;
  excerpt?: string | null;
  file?: string | null;
  page?: number | null;
  heading?: string | null;
  headings?: string[] | null;
  text?: string | null;
  user_id?: string | null;
  agent_id?: string | null;
  project?: string | null;
  guess?: boolean;
  masked?: boolean;
  shared_by?: string | null;
  in_whole_memory?: boolean;
}

export interface JobView {
  what: "verify" | "all" | "lancedb" | "projections" | "redis" | null;
  state: "done" | "failed" | "none" | "running";
  step: string;
  done: number;
  total: number;
  started_at: string | null;
  ended_at: string | null;
  index: number;
  findings: FindingView[];
  notes: string[];
  error: string | null;
}

export interface KeyExplained {
  note_id: string;
  text: string;
}

export interface KeyList {
  keys: KeyView[];
}

export interface KeyMadeView {
  id: string;
  name: string;
  tenant: string;
  rights: ("backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write")[];
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  made_at: string;
  expires_at: string | null;
  revoked: boolean;
  last_used: string | null;
  key: string;
  ignored_fields?: string[];
}

export interface KeyView {
  id: string;
  name: string;
  tenant: string;
  rights: ("backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write")[];
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  made_at: string;
  expires_at: string | null;
  revoked: boolean;
  last_used: string | null;
}

export interface KnowledgeExport {
  session_id: string;
  entities: EntityView[];
  edges: EdgeView[];
}

export interface KnowledgeView {
  session_id: string;
  entities: EntityView[];
  edges: EdgeView[];
  next_cursor?: string | null;
}

export interface LastSaid {
  role: "assistant" | "system" | "tool" | "user";
  name: string | null;
  text: string;
  timestamp: string;
}

export interface LearningProgress {
  notes: NoteView[];
  pending_messages: number;
  estimated_calls: number;
  estimated_tokens: number;
  waiting_for: string | null;
  until?: number | null;
}

export interface LearningSettingsChange {
  enabled?: boolean;
  instructions?: string;
  excluded_kinds?: ("diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work")[];
  events?: boolean;
}

export interface LearningStatus {
  model: string | null;
  check: ModelCheckView | null;
  enabled: boolean;
  instructions: string;
  excluded_kinds: ("diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work")[];
  events?: boolean;
  tokens_today: number;
  tokens_per_day: number | null;
  pending_messages: number | null;
  waiting_for: string | null;
  skipped_messages?: number;
  skipped_by_reason?: Record<string, number>;
  dropped_notes?: number;
  dropped_by_reason?: Record<string, number>;
}

export interface LeftOut {
  id: string;
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  tokens: number;
  reason: "budget" | "duplicate" | "other_prompt" | "private" | "threshold" | "unpaired";
  index?: number | null;
  excerpt?: string | null;
  name?: string | null;
  shared_by?: string | null;
}

export interface ListedUser {
  user_id: string;
}

export interface Login {
  key: string;
}

export interface LookUpBody {
  query?: string | null;
  exact?: string | null;
  speaker?: string | null;
  since?: string | null;
  until?: string | null;
  brief?: boolean | null;
  read?: string | null;
  offset?: number | null;
  agent_id?: string | null;
  project?: string | null;
  other_agent_ids?: string[] | null;
  shared?: string[] | null;
  max_tokens?: number | null;
  limit?: number | null;
  recall?: "broad" | "full" | "off" | "strict" | null;
  private?: "always" | "never" | "when_asked" | null;
  files?: "always" | "off" | "relevant" | null;
  profile?: boolean | null;
  now?: string | null;
  time_zone?: string | null;
}

export interface LookUpResult {
  text: string;
  tokens: number;
  message_count: number | null;
  passage_count: number | null;
  items: Item[];
  next_offset: number | null;
  index: number;
  degraded?: boolean;
}

export interface LookUpView {
  message_id: string;
  call_id: string;
  arguments: Record<string, unknown>;
  result: string;
  tokens: number;
  items: Item[];
}

export interface Me {
  mode: "keyed" | "off" | "open" | "optional";
  tenant: string;
  rights: ("backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write")[];
  key: KeyView | null;
  user_id: string | null;
  agent_id: string | null;
  session_prefix: string | null;
  expires_at: string | null;
}

export interface Membership {
  members: number[];
  retain?: boolean;
  remove?: number[];
}

export interface MentionList {
  mentions: MentionView[];
  optional: MentionView[];
  optional_left_out?: number;
}

export interface MentionQuery {
  subject?: string | null;
  speaker?: string | null;
}

export interface MentionRefs {
  refs: string[];
}

export interface MentionView {
  ref: string | null;
  kind: "document" | "fact" | "file" | "message" | "note" | "session" | "statement" | "summary";
  id: string;
  session_id: string | null;
  namespace: string[] | null;
  agent_id: string | null;
  role: "assistant" | "system" | "tool" | "user" | null;
  text: string;
  characters: number;
  at: string;
  reason: "agent_file" | "answers" | "current_turn" | "derived" | "names" | "nearby" | "old_version" | "other_person" | "passing" | "related" | "repeats" | "reply" | "same_detail" | "session_metadata" | "similar" | "speaker" | "summary_only" | "system_prompt" | "tool_call";
  why: string;
  erased_with: string[];
}

export interface MentionsGone {
  erased: number;
  already_gone: number;
  changed: number;
  kept: number;
}

export interface Merge {
  from: string;
}

export interface MergeDone {
  sessions: number;
  renamed_files: RenamedFile[];
  keys: string[];
}

export interface MessageChange {
  content?: string | Record<string, unknown>[];
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  data?: unknown;
  private?: boolean;
  recall?: boolean;
}

export interface MessageDone {
  id: string;
  index: number;
  status: "created" | "duplicate";
}

export interface MessageList {
  messages: MessageView[];
  next_cursor: string | null;
}

export interface MessageReference {
  id: string;
  session_id: string;
}

export interface MessageView {
  id: string;
  role: "assistant" | "system" | "tool" | "user";
  content: string;
  name: string | null;
  timestamp: string;
  created_at: string;
  tokens: number;
  index: number;
  embedding: "abandoned" | "done" | "pending";
  metadata: Record<string, string | number | boolean | unknown[] | null>;
  data?: unknown;
  original?: unknown;
  private?: boolean;
  recall?: boolean;
  version: number;
  reply_to?: string | null;
  exchange?: ExchangeView;
}

export interface MessagesDone {
  messages: MessageDone[];
}

export interface MessagesWithoutText {
  count: number;
  latest: MessageReference[];
}

export interface MissingMessage {
  position: number;
  fields: Record<string, unknown>;
  data: Record<string, unknown>;
}

export interface ModelCheckView {
  status: "failed" | "off" | "passed" | "pending";
  points: number | null;
  points_max: number;
}

export interface MoveView {
  state: "done" | "none" | "running";
  model: string;
  dimension: number;
  others: string[];
  done: number;
  total: number;
  refused: number;
  error: string | null;
}

export interface NamespaceList {
  namespaces: string[][];
  next_cursor: string | null;
}

export interface NamespacesQuery {
  prefix?: string[];
  suffix?: string[];
  max_depth?: number | null;
  limit?: number;
  offset?: number;
  user_id?: string | null;
  agent_id?: string | null;
}

export interface NewDocument {
  value: Record<string, unknown>;
  index?: string[] | false | null;
  expires_in_s?: number | null;
  user_id?: string | null;
  agent_id?: string | null;
}

export interface NewFact {
  fact: string;
  id?: string | null;
  session?: SessionIfNew | null;
  replaces?: string | null;
}

export interface NewKey {
  name: string;
  rights: ("backup" | "forget" | "metrics" | "operator" | "read" | "tenant" | "write")[];
  user_id?: string | null;
  agent_id?: string | null;
  session_prefix?: string | null;
  expires_at?: string | null;
}

export interface NewLearner {
  node_id: number;
  addr: string;
  http_addr?: string | null;
}

export interface NewMessage {
  role: "assistant" | "system" | "tool" | "user";
  content: string;
  id?: string | null;
  name?: string | null;
  timestamp?: string | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  data?: unknown;
  session?: SessionIfNew | null;
  private?: boolean | null;
  reply_to?: string | null;
}

export interface NewMessages {
  messages: (NewMessage | ChatMessage)[];
  session?: SessionIfNew | null;
}

export interface NewSession {
  session_id?: string | null;
  agent_id?: string | null;
  user_id?: string | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  project?: string | null;
  recall?: boolean | null;
}

export interface NewStatement {
  subject?: string | null;
  relation: string;
  object: string;
  replaces?: boolean | null;
  valid_from?: string | null;
  valid_to?: string | null;
  id?: string | null;
  message_id?: string | null;
  session_id?: string | null;
}

export interface NewStatements {
  statements: NewStatement[];
  session?: SessionIfNew | null;
}

export interface NewUserStatements {
  statements: NewStatement[];
}

export interface NoteCorrection {
  text?: string;
  kind?: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  replaces?: string | string[] | null;
}

export interface NoteList {
  notes: NoteView[];
  next_cursor: string | null;
}

export interface NoteView {
  id: string;
  text: string;
  kind: "diet" | "health" | "home" | "identity" | "likes" | "other" | "people" | "wish" | "work";
  quote: string;
  cues?: string[];
  session_id: string;
  message_id: string;
  timestamp: string;
  index: number;
  replaces: ReplacedNote[];
  replaced_by: string | null;
  by: "client" | "model";
  model: string;
  trusted: boolean;
}

export interface OpProblem {
  code: string;
  detail: string;
}

export interface OpResult {
  index?: number;
  document?: DocumentView | null;
  results?: DocumentHitView[];
  namespaces?: string[][];
  problem?: OpProblem;
}

export interface Outline {
  messages: number;
  points: OutlinePoint[];
  marks: OutlineMark[];
}

export interface OutlineMark {
  kind: "deletion" | "fact" | "summary";
  position: number;
  index: number;
}

export interface OutlinePoint {
  id: string;
  role: "assistant" | "system" | "tool" | "user";
  tokens: number;
  position: number;
  index: number;
  timestamp: string;
}

export interface OwnersQuery {
  query: string;
  top_k?: number | null;
  now?: string | null;
  filter?: Filter | null;
  min_score?: number | null;
  explain?: boolean | null;
  repeats?: boolean | null;
  relevant_only?: boolean | null;
  rerank?: boolean | null;
  kinds?: ("facts" | "files" | "messages" | "notes" | "statements")[] | null;
  history?: boolean | null;
  project?: string | null;
  user_id?: string | null;
  agent_id?: string | null;
  everybody?: boolean | null;
}

export interface Part {
  name: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  tokens: number;
  items: Item[];
}

export interface PathView {
  from: string;
  to: string;
  path: EdgeView[] | null;
}

export interface PlannedRewind {
  to: string;
  keep: boolean;
}

export interface Problem {
  type: string;
  title: string;
  status: number;
  detail: string;
  code: string;
  request_id: string;
  dependencies?: DependencyView[];
  reason?: string;
}

export interface ProfileLine {
  text: string;
  timestamp: string;
  session_id: string;
  message_id: string;
  role: "assistant" | "system" | "tool" | "user";
  name: string | null;
}

export interface ProfileLines {
  lines: ProfileLine[];
}

export interface PromptBody {
  max_tokens?: number | null;
  similarity_threshold?: number | null;
  long_term_top_k?: number | null;
  query?: string | null;
  now?: string | null;
  time_zone?: string | null;
  today?: boolean | null;
  explain?: boolean | null;
  format?: "anthropic" | "openai" | "responses" | null;
  rerank?: boolean | null;
  profile?: boolean | null;
  files?: "always" | "off" | "relevant" | null;
  recall?: "broad" | "full" | "off" | "strict" | null;
  project?: string | null;
  max_matches?: number | null;
  system?: string | null;
  cache_markers?: boolean | null;
  memory_role?: "system" | "user" | null;
  private?: "always" | "never" | "when_asked" | null;
  keep_tools?: string[] | null;
  shared?: string[] | null;
  memory_tool?: boolean | null;
}

export interface PutOp {
  value: Record<string, unknown>;
  index?: string[] | false | null;
  expires_in_s?: number | null;
  user_id?: string | null;
  agent_id?: string | null;
  namespace: string[];
  key: string;
  if_index?: number | null;
}

export interface Question {
  question: string;
  max_tokens?: number;
  now?: string | null;
}

export interface Quotas {
  requests_per_s?: number | null;
  messages?: number | null;
  bytes?: number | null;
  sessions?: number | null;
  keys?: number | null;
}

export interface Ready {
  status: "ready" | "waiting";
  dependencies: DependencyView[];
  members?: number;
}

export interface RebuildWanted {
  what: "all" | "lancedb" | "projections" | "redis";
}

export interface RecallList {
  recalls: RecallView[];
}

export interface RecallView {
  request_id: string;
  at: string;
  kind: "context" | "look_up" | "search";
  session_id: string | null;
  query: string | null;
  meant: string | null;
  question_id?: string | null;
  look_up_count?: number;
  parameters: Record<string, string | number | boolean | null>;
  json_parameters?: string[];
  index: number;
  now: string;
  tokens: number | null;
  results: number;
  took_ms: number;
  trace_id: string | null;
  checksum?: number | null;
}

export interface RecordEmbeddingStatus {
  model: string;
  files: EmbeddingBacklog;
  notes: EmbeddingBacklog;
  refused: number;
  error: string | null;
}

export interface RecordVersion {
  session_id: string;
  namespace: string[] | null;
  kind: "document" | "file" | "note" | "statement";
  id: string;
  index: number;
  timestamp: string;
  message_id: string | null;
  text: string | null;
}

export interface ReembedWanted {
  embedder: "builtin" | "minilm" | "multilingual" | "openai";
  model?: string | null;
  dimension?: number | null;
  base_url?: string | null;
}

export interface Refused {
  node_id: number;
  reason: string;
}

export interface RelatedView {
  name: string;
  entity_type: "Organization" | "Other" | "Person" | "Place";
  relationship_type: string;
  direction: "Incoming" | "Outgoing";
  valid_from: string;
  valid_to: string | null;
  current: boolean;
}

export interface RenamedFile {
  old_name: string;
  name: string;
  project: string | null;
}

export interface ReplacedNote {
  id: string;
  text: string;
}

export interface Rewind {
  to: string;
  replacement?: NewMessage[] | null;
  keep?: boolean;
}

export interface RewindDone {
  erased: number;
  messages: MessageDone[];
}

export interface Rotation {
  overlap_s?: number;
}

export interface ScopeExplained {
  sessions: number;
  messages: number;
  filtered_out: number;
  beyond_top_k: number;
  below_min_score: number;
  took_ms: Record<string, number>;
  not_relevant?: number;
  sessions_left_out?: number;
  messages_left_out?: number;
  chosen_by?: "latest" | "nearest" | null;
  store?: "lancedb" | "memory" | null;
}

export interface SearchQuery {
  query: string;
  top_k?: number | null;
  now?: string | null;
  filter?: Filter | null;
  min_score?: number | null;
  explain?: boolean | null;
  repeats?: boolean | null;
  relevant_only?: boolean | null;
  rerank?: boolean | null;
  kinds?: ("facts" | "files" | "messages" | "notes" | "statements")[] | null;
  history?: boolean | null;
  scope?: "agent" | "session" | "user" | null;
}

export interface SearchResults {
  results: HitView[];
  degraded?: boolean;
  sessions_left_out?: number;
  explain?: ScopeExplained | null;
}

export interface SessionChange {
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  project?: string | null;
  recall?: boolean;
  user_id?: string;
}

export interface SessionContextBody {
  max_tokens?: number | null;
  similarity_threshold?: number | null;
  long_term_top_k?: number | null;
  query?: string | null;
  now?: string | null;
  time_zone?: string | null;
  today?: boolean | null;
  explain?: boolean | null;
  format?: "block" | "text" | null;
  rerank?: boolean | null;
  profile?: boolean | null;
  files?: "always" | "off" | "relevant" | null;
  recall?: "broad" | "full" | "off" | "strict" | null;
  project?: string | null;
  max_matches?: number | null;
  prompt?: "anthropic" | "openai" | "responses" | null;
  system?: string | null;
  cache_markers?: boolean | null;
  memory_role?: "system" | "user" | null;
  private?: "always" | "never" | "when_asked" | null;
  keep_tools?: string[] | null;
  shared?: string[] | null;
  memory_tool?: boolean | null;
  scope?: "agent" | "session" | "user" | null;
  summaries?: boolean | null;
  same_agent?: boolean | null;
}

export interface SessionIfNew {
  user_id?: string | null;
  agent_id?: string | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null> | null;
  project?: string | null;
  recall?: boolean | null;
}

export interface SessionList {
  sessions: SessionView[];
  next_cursor: string | null;
}

export interface SessionMade {
  session_id: string;
  agent_id?: string | null;
  user_id?: string | null;
  metadata?: Record<string, string | number | boolean | unknown[] | null>;
  project?: string | null;
  recall?: boolean;
  version?: number;
  visibility?: "Private" | "Shared";
  created_at?: string;
  updated_at?: string;
  index?: number;
  counts?: Counts;
  pending?: Work;
  abandoned?: GivenUp;
  title?: string | null;
  last?: LastSaid | null;
}

export interface SessionQuestion {
  question: string;
  max_tokens?: number;
  now?: string | null;
  scope?: "agent" | "session" | "user";
}

export interface SessionView {
  session_id: string;
  agent_id: string | null;
  user_id: string | null;
  metadata: Record<string, string | number | boolean | unknown[] | null>;
  project: string | null;
  recall: boolean;
  version: number;
  visibility: "Private" | "Shared";
  created_at: string;
  updated_at: string;
  index: number;
  counts: Counts;
  pending: Work;
  abandoned: GivenUp;
  title?: string | null;
  last?: LastSaid | null;
}

export interface SharedKnowledgeView {
  entities: EntityView[];
  edges: EdgeView[];
  sessions_left_out?: number;
}

export interface Shown {
  section: "conversation" | "core" | "files" | "knowledge" | "memories" | "profile" | "summaries" | "today" | "wishes";
  id: string;
  session_id: string;
  index: number;
  text?: string;
  file?: string | null;
  name?: string | null;
}

export interface ShownChat {
  messages: ShownMessage[];
  has_earlier?: boolean;
  intent?: "new" | "replace" | null;
  age_ms?: number | null;
  latest?: number;
}

export interface ShownMessage {
  role: "assistant" | "system" | "tool" | "user";
  text?: string;
  id?: string | null;
  call_ids?: string[];
  digest?: string | null;
}

export interface SnapshotTaken {
  base_index: number;
}

export interface Source {
  statement_id: string | null;
  session_id: string | null;
  message_id: string | null;
  index: number;
  timestamp: string;
  quote: string;
}

export interface StatementDone {
  id: string;
  index: number;
  status: "changed" | "created" | "duplicate";
  ended: string[];
  beside: string[];
  warning?: string | null;
}

export interface StatementsDone {
  statements: StatementDone[];
}

export interface SummaryList {
  summaries: SummaryView[];
  next_cursor: string | null;
}

export interface SummaryView {
  id: string;
  text: string;
  tokens: number;
  created_at: string;
  created_at_index: number;
  consumed_message_ids: string[];
  consumed_count: number;
  first_timestamp: string;
  last_timestamp: string;
  model: string;
  prompt_version: string;
}

export interface TenantList {
  tenants: TenantView[];
  next_cursor: string | null;
}

export interface TenantStoredView {
  name: string;
  made_at: string | null;
  sessions: number;
  messages: number;
  bytes: number;
  keys: number;
  limits: Quotas;
  deleted: boolean;
  old_version_bytes?: number;
  ignored_fields?: string[];
}

export interface TenantView {
  name: string;
  made_at: string | null;
  sessions: number;
  messages: number;
  bytes: number;
  keys: number;
  limits: Quotas;
  deleted: boolean;
  old_version_bytes?: number;
}

export interface TokenUsageView {
  input_tokens: number;
  output_tokens: number;
}

export interface TouchOp {
  namespace: string[];
  key: string;
  user_id?: string | null;
  agent_id?: string | null;
  expires_in_s: number;
}

export interface Transfer {
  node_id?: number | null;
}

export interface Transferred {
  leader_id: number;
}

export interface UsageStepView {
  start: string;
  writes: number;
  recalls: number;
  input_tokens: number;
  output_tokens: number;
}

export interface UsageView {
  node_id: number | null;
  counted_since: string;
  step_s: number;
  steps: UsageStepView[];
}

export interface UserCounts {
  sessions: number;
  messages: number;
  facts: number;
  documents: number;
  files?: number;
}

export interface UserDifferenceView {
  user_id: string;
  from_index: number;
  to_index: number;
  from_at: string | null;
  to_at: string | null;
  sessions: DifferenceView[];
  session_deletions: number[];
  pinned: FactView[];
  unpinned: Gone[];
  changed: ChangedRecord[];
  deleted: DeletedRecords[];
  context?: ContextChange | null;
}

export interface UserFact {
  fact: string;
  id?: string | null;
  replaces?: string | null;
}

export interface UserGone {
  sessions: string[];
  session_count: number;
  namespaces: string[][];
  keys: string[];
}

export interface UserKnowledgeView {
  user_id: string;
  entities: EntityView[];
  edges: EdgeView[];
  next_cursor?: string | null;
}

export interface UserList {
  users: ListedUser[];
  next_cursor: string | null;
}

export interface UserView {
  user_id: string;
  created_at: string;
  updated_at: string;
  counts: UserCounts;
}

export interface VisibilityWanted {
  visibility: string;
}

export interface Work {
  embedding: number;
}
