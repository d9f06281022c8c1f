/** A user: messages, searches, contexts, facts and statements across that user's sessions, and the deletion of everything. */

import { CALL_OPTIONS, checkOptions, findUnknownOptions } from "./arguments.ts";
import { type AsOf, type CallOptions, checkIdentifier, truncateQuery } from "./call.ts";
import { InvalidError, UnavailableError } from "./errors.ts";
import { PIN_OPTIONS, pinFact, type PinOptions, unpinFact } from "./facts.ts";
import { type FileAddOptions, type FileContent, Files } from "./files.ts";
import type { Transport } from "./transport.ts";
import { defaultSessionId } from "./identifiers.ts";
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
import { buildLookUpCall, LOOK_UP_OPTIONS, type LookUpOptions } from "./look_ups.ts";
import { Mentions, USER_MENTION_ROUTES } from "./mentions.ts";
import type { Drafted } from "./message_batches.ts";
import { Pages, UserMessages } from "./pagination.ts";
import { addContextText, type ContextResult, type MessageHits, toMessageHits } from "./results.ts";
import * as routes from "./routes.ts";
import {
  buildOwnerContextCall,
  buildSearchCall,
  CONTEXT_OPTIONS,
  type OwnerContextOptions,
  type Prompt,
  PROMPT_OPTIONS,
  type PromptFormat,
  type PromptOptions,
  SEARCH_OPTIONS,
  type SearchOptions,
  type ToolPrompt,
  type ToolPromptOptions,
} from "./search_context.ts";
import { ADD_OPTIONS, type AddOptions, type MessageOptions, REWIND_OPTIONS, type RewindOptions, Session } from "./session.ts";
import type * as wire from "./wire.ts";

/** The idle timeout of an export. */
const IDLE_TIMEOUT_MS = 60_000;

const SESSION_ATTRIBUTES = ["metadata", "project", "recall"] as const;

/** Chooses among a user's default sessions: each agent has its own. */
interface AgentOption {
  agent_id?: string;
}

/** Chooses one of a user's projects. */
interface ProjectOption {
  project?: string;
}

export type UserContextOptions = Omit<OwnerContextOptions, "user_id">;

/** A user, who need not exist yet: the first message, fact or document creates the user. */
export class User {
  readonly id: string;
  /** What is true of the user, in all sessions. */
  readonly knowledge: Knowledge;
  /** What a model has noted about the user, in all sessions. */
  readonly notes: Notes;
  /** The user's files. */
  readonly files: Files;
  /** Lists and erases what mentions a subject, in all of the user's memory. */
  readonly mentions: Mentions;
  #transport: Transport;

  constructor(transport: Transport, id: string) {
    this.id = checkIdentifier("user_id", id);
    this.#transport = transport;
    this.knowledge = new Knowledge(transport, USER_KNOWLEDGE_ROUTES, this.id);
    this.notes = new Notes(transport, USER_NOTE_ROUTES, this.id);
    this.mentions = new Mentions(transport, USER_MENTION_ROUTES, this.id);
    this.files = new Files(transport, { user_id: this.id });
  }

  /**
   * Return a session that the user owns, without sending a request; without an id, the default session that `add` writes to.
   * Session ids are shared by all users, so make them unique. Each agent has its own default session: that of `agent_id`, or else of
   * the agent that the key is limited to. Its id on the node is in `view()`.
   */
  session(id?: string, owner: Omit<wire.Owner, "user_id"> = {}): Session {
    owner = checkOptions("user.session", owner, ["agent_id", ...SESSION_ATTRIBUTES]);
    if (id !== undefined) return new Session(this.#transport, id, { ...owner, user_id: this.id });
    const attribute = SESSION_ATTRIBUTES.find((name) => (owner[name] ?? undefined) !== undefined);
    if (attribute) throw new InvalidError(`the default session takes no ${attribute}; pass a session id with it`);
    return new Session(this.#transport, defaultSessionId(this.id, owner.agent_id), { ...owner, user_id: this.id }, true);
  }

  /**
   * The user's sessions, or those with `agent_id` or in `project`, the one with the latest message first; none for an unknown user. Each has its `title`
   * and its `last` message, for a list of chats. One that gets a message meanwhile is missing from later pages.
   */
  sessions(options: AgentOption & ProjectOption & CallOptions = {}): Pages<wire.SessionView> {
    const { agent_id, project, ...others } = checkOptions("user.sessions", options, ["agent_id", "project", ...CALL_OPTIONS]);
    const query = { user_id: this.id, agent_id, project, order: "active", preview: true };
    return new Pages(
      this.#transport,
      { ...others, route: routes.LIST_SESSIONS, query },
      (page: wire.SessionList) => page.sessions,
    );
  }

  /**
   * The messages of all the user's sessions, or of those with `agent_id`; none for an unknown user. They come session by session, the
   * oldest session first, which takes two requests for each. For those of one session, call `user.session(id).messages()`.
   */
  messages(options: AgentOption & CallOptions = {}): Pages<wire.MessageView> {
    return new UserMessages(this.#transport, this.id, checkOptions("user.messages", options, ["agent_id", ...CALL_OPTIONS]));
  }

  /** Add a message to the user's default session, or to that of `agent_id`. The other options are those of a session's `add`. */
  async add(content: string, options: MessageOptions & AgentOption = {}): Promise<wire.Written> {
    if (options?.agent_id === undefined) return await this.session().add(content, options);
    const { agent_id, ...others } = options;
    return await this.session(undefined, { agent_id }).add(content, others);
  }

  /** Add messages to the user's default session, or to that of `agent_id`, in order. They are given as for a session's `addAll`. */
  async addAll(messages: Iterable<Drafted>, options: AddOptions & AgentOption = {}): Promise<wire.Written[]> {
    const { agent_id, ...others } = checkOptions("user.addAll", options, ["agent_id", ...ADD_OPTIONS]);
    return await this.session(undefined, { agent_id }).addAll(messages, others);
  }

  /** Cut the user's default session back to a message, to regenerate or to edit, as a session's `rewind` does. */
  async rewind(to: string | { id: string }, options: RewindOptions & AgentOption = {}): Promise<wire.RewindDone> {
    const { agent_id, ...others } = checkOptions("user.rewind", options, ["agent_id", ...REWIND_OPTIONS]);
    return await this.session(undefined, { agent_id }).rewind(to, others);
  }

  /** Store a file, so that the user's chats, or those of a `project`, have its relevant passages. The rest is as in `user.files.add`. */
  async addFile(name: string, content: FileContent, options: FileAddOptions & ProjectOption = {}): Promise<wire.FileStored> {
    const { project, ...others } = checkOptions("user.addFile", options, ["project", "replaces", ...CALL_OPTIONS]);
    return await new Files(this.#transport, { user_id: this.id, project }).add(name, content, others);
  }

  /**
   * Return the most relevant messages of all the user's sessions, or memories of the given `kinds`, best first; none for an
   * unknown user. Hits may be about something else: to forget a subject, use `user.mentions`.
   */
  async search(query: string, options: SearchOptions & AgentOption & ProjectOption = {}): Promise<MessageHits> {
    const ownerOptions = {
      ...checkOptions("user.search", options, ["agent_id", "project", ...SEARCH_OPTIONS]),
      user_id: this.id,
    };
    return toMessageHits(await this.#transport.request(buildSearchCall(routes.SEARCH_OF_OWNER, [], query, ownerOptions)));
  }

  /**
   * Return what a model should know to answer `query`: facts, statements, standing instructions and related messages of all the
   * user's sessions. `user.prompt()` also has the running conversation.
   */
  async context(query?: string, options: UserContextOptions = {}): Promise<ContextResult> {
    options = checkOptions("user.context", options, [
      "agent_id",
      "project",
      "without",
      "turns",
      "conversation",
      ...CONTEXT_OPTIONS,
    ]);
    const call = buildOwnerContextCall(query, { ...options, user_id: this.id });
    return addContextText(await this.#transport.request<wire.Context>(call));
  }

  /** Return the arguments of the call to a model that answers the message last added with `add`, as a session's `prompt` does. */
  prompt<Format extends PromptFormat = "openai">(
    format?: Format,
    options?: PromptOptions & AgentOption,
  ): Promise<Prompt<Format>>;
  /** Return a prompt with `tools`: that of `memory_tool`, and then the app's own. */
  prompt<Format extends PromptFormat = "openai">(
    format?: Format,
    options?: ToolPromptOptions & AgentOption,
  ): Promise<ToolPrompt<Format>>;
  async prompt<Format extends PromptFormat>(
    format?: Format,
    options: ToolPromptOptions & AgentOption = {},
  ): Promise<Prompt<Format>> {
    const { agent_id, ...others } = checkOptions("user.prompt", options, ["agent_id", ...PROMPT_OPTIONS]);
    return await this.session(undefined, { agent_id }).prompt<Format>(format, others);
  }

  /**
   * Search, list or read the user's messages and files, as a model does with the tool `search_memory`. It takes the tool's
   * arguments, and its `text` is the result for the model. That begins with the number of matches, and releases no secret.
   */
  async lookUp(options: LookUpOptions = {}): Promise<wire.LookUpResult> {
    return await this.#transport.request(buildLookUpCall(this.id, checkOptions("user.lookUp", options, LOOK_UP_OPTIONS)));
  }

  /** Return how much is stored for the user. */
  async view(options: CallOptions = {}): Promise<wire.UserView> {
    options = checkOptions("user.view", options);
    return await this.#transport.request({ ...options, route: routes.GET_USER, pathParams: [this.id] });
  }

  /** Return what changed for the user between two moments; with `query` also how the context for it changed. */
  async diff(since: AsOf, until?: AsOf, options: { query?: string } & CallOptions = {}): Promise<wire.UserDifferenceView> {
    options = checkOptions("user.diff", options, ["query", ...CALL_OPTIONS]);
    const query = { from: since, to: until, query: truncateQuery(options.query) };
    return await this.#transport.request({ ...options, route: routes.GET_USER_DIFFERENCE, pathParams: [this.id], query });
  }

  /** Put a fact into every context of the user's sessions, or of those in a `project`, and return its id. The same text again is the same fact. */
  async pin(fact: string, options: PinOptions & ProjectOption = {}): Promise<string> {
    const { project, ...others } = checkOptions("user.pin", options, ["project", ...PIN_OPTIONS]);
    return await pinFact(
      this.#transport,
      { route: routes.PIN_USER_FACT, pathParams: [this.id], query: { project } },
      { fact },
      others,
    );
  }

  /** Erase a fact of the user, given as an id, a text or a result of `facts`; return whether it existed. */
  async unpin(fact: string | wire.FactView, options: ProjectOption & CallOptions = {}): Promise<boolean> {
    const { project, ...others } = checkOptions("user.unpin", options, ["project", ...CALL_OPTIONS]);
    const call = { ...others, route: routes.UNPIN_USER_FACT, pathParams: [this.id], query: { project } };
    return await unpinFact(this.#transport, call, fact, () => this.facts(options));
  }

  /** Return the general facts of the user, or those of a `project`, in the order of pinning, without those of single sessions. */
  async facts(options: { as_of?: AsOf } & ProjectOption & CallOptions = {}): Promise<wire.FactView[]> {
    options = checkOptions("user.facts", options, ["as_of", "project", ...CALL_OPTIONS]);
    const { as_of, project, ...rest } = options;
    const call = { ...rest, route: routes.LIST_USER_FACTS, pathParams: [this.id], query: { as_of, project } };
    return (await this.#transport.request<wire.FactList>(call)).facts;
  }

  /** Return the user's own lasting sentences with which a new chat would begin, the oldest first. */
  async profile(options: { as_of?: AsOf; agent_id?: string } & ProjectOption & CallOptions = {}): Promise<wire.ProfileLine[]> {
    options = checkOptions("user.profile", options, ["as_of", "agent_id", "project", ...CALL_OPTIONS]);
    const { as_of, agent_id, project, ...rest } = options;
    const call = { ...rest, route: routes.LIST_PROFILE, pathParams: [this.id], query: { as_of, agent_id, project } };
    return (await this.#transport.request<wire.ProfileLines>(call)).lines;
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
   * Take over the sessions, documents, facts and files of another user, such as a guest who has signed up. Their ids stay. The other
   * user is gone afterwards, with that user's keys. Of an unknown user nothing is taken over.
   */
  async merge(otherUserId: string, options: CallOptions = {}): Promise<wire.MergeDone> {
    const body = { from: checkIdentifier("otherUserId", otherUserId) };
    return await this.#transport.request({
      ...checkOptions("user.merge", options),
      route: routes.MERGE_USER,
      pathParams: [this.id],
      body,
    });
  }

  /**
   * Erase all sessions, facts, documents and files of the user from the disk; return what was erased. If an agent keeps writing to a
   * session, it is recreated, and belongs to the user only if the agent names the user.
   */
  async forget(options: CallOptions = {}): Promise<wire.UserGone> {
    if (options !== null && !isCallOptions(options)) {
      throw new InvalidError(
        "user.forget() erases the whole user and takes only an object with signal and timeoutMs; nothing was erased. " +
          "To erase a subject use user.mentions, for one message user.session().forget(message), for a fact user.unpin(fact)",
      );
    }
    options = checkOptions("user.forget", options);
    return await this.#transport.request({ ...options, route: routes.DELETE_USER, pathParams: [this.id] });
  }
}

function isCallOptions(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object Object]" && !findUnknownOptions(value!, CALL_OPTIONS).length;
}
