/** What all adapters do around a call of a model: add what is new, read the prompt, and add the reply. */

import { checkOptions, checkType } from "../arguments.ts";
import type { CallOptions } from "../call.ts";
import { EngramError, InvalidError } from "../errors.ts";
import { newId } from "../identifiers.ts";
import { isOutage, SHORT_WAIT_MS } from "../outage.ts";
import { MEMORY_TOOL, type ToolPromptOptions } from "../search_context.ts";
import { checkSession, type Session } from "../session.ts";
import type { UnstoredTurn } from "../unstored_turns.ts";
import { type Addition, insertAdditions } from "./additions.ts";
import { readTurns, type Turn } from "./cache_markers.ts";
import { renewFiles } from "./current_files.ts";
import { fitMessage, mendText } from "./limits.ts";
import { type ChatMessage, extractText, isAnswer, isQuestion } from "./messages.ts";
import { dropClaudeThinking } from "./replies.ts";
import { type MessageHints, SessionWriter } from "./session_writer.ts";

const PROMPT_OPTION_NAMES = [
  "max_tokens",
  "memory_tool",
  "cache_markers",
  "memory_role",
  "keep_tools",
  "private",
  "shared",
  "recall",
  "max_matches",
  "time_zone",
  "now",
  "today",
  "profile",
  "files",
] as const;

/** As in `session.prompt`. The framework gives the system prompt and the app's tools. */
export interface WithMemoryOptions extends Pick<ToolPromptOptions, typeof PROMPT_OPTION_NAMES[number]> {
  /**
   * Lets the chat go on while the node is away: this is called with the error, and the model gets the app's own messages. A request
   * then waits two seconds at most. A wrong key or argument still fails the call.
   */
  onError?: (error: EngramError) => void;
}

/** What a framework was about to send. */
export interface ModelCall extends MessageHints {
  /** With its system messages, which are not stored. */
  messages: readonly ChatMessage[];
  /** The app's own functions. */
  tools: readonly { name: string; strict?: boolean }[];
  isForClaude: boolean;
  additions?: readonly Addition[];
  signal?: AbortSignal;
}

/** What it sends instead. */
export interface ModelPrompt {
  turns: Turn[];
  hasMarkers: boolean;
  /** `search_memory`, until the model has used up its look-ups. */
  tool?: { name: string; description: string; parameters: object; strict?: boolean };
}

/** Return the session that `withMemory` got. A user has `addAll` and `prompt`, too, but is no chat. */
export function checkChat(session: Session): Session {
  return checkSession("withMemory", session, "latest");
}

/** Return the options that `withMemory` got. `others` are those of one adapter. */
export function checkMemoryOptions<Options extends WithMemoryOptions>(options: Options, ...others: string[]): Options {
  const checked = checkOptions("withMemory", options, [...PROMPT_OPTION_NAMES, "onError", ...others]);
  checkType("onError", checked.onError, "function");
  return checked;
}

/** A session during one call of a framework, which is several of the model if that looks things up. */
export class PromptedChat {
  #session: Session;
  #options: Omit<WithMemoryOptions, "onError">;
  #onError: WithMemoryOptions["onError"];
  #call: ModelCall;
  #system: string;
  #messages: ChatMessage[];
  #limits: CallOptions;
  #writer: SessionWriter;
  /** The session has the call's messages. */
  #isStored = false;
  /** The node has failed, and the app has been told. The rest of the call is without memory. */
  #hasFailed = false;
  #replies: ChatMessage[] = [];
  #kept: UnstoredTurn<Session> | undefined;

  constructor(session: Session, { onError, ...options }: WithMemoryOptions, call: ModelCall) {
    this.#session = session;
    this.#options = options;
    this.#onError = onError;
    this.#call = call;
    const isSystem = (message: ChatMessage) => message.role === "system";
    const systemTexts = call.messages.filter(isSystem).map((message) => extractText(message.content));
    this.#system = mendText(systemTexts.filter(Boolean).join("\n\n"));
    this.#messages = call.messages.filter((message) => !isSystem(message) && !isBlank(message)).map(fitMessage);
    // Its answer would pass for more of the one before.
    if (call.messages.slice(-1).some(isBlank)) throw new InvalidError("the user's message is blank; it takes a text or a file");
    this.#limits = { signal: call.signal, timeoutMs: onError && SHORT_WAIT_MS };
    this.#writer = new SessionWriter(session, this.#messages, this.#limits);
  }

  /** The id of the session's last message, as far as this call knows. */
  get lastId(): string {
    return this.#writer.lastId;
  }

  get isStored(): boolean {
    return this.#isStored;
  }

  /** Whether the client keeps the call's messages for a later one. */
  get isKept(): boolean {
    return this.#kept !== undefined;
  }

  /** Add what the session lacks, and return what the model gets now; undefined if it gets the app's own messages. */
  async readPrompt(): Promise<ModelPrompt | undefined> {
    if (this.#hasFailed) return undefined;
    try {
      const prompt = await this.#attempt(this.#limits, async () => {
        if (!this.#isStored) await this.#writer.addNewMessages(this.#call);
        this.#isStored = true;
        return await this.#buildPrompt();
      });
      this.#session.getOutage().end();
      return prompt;
    } catch (error) {
      if (!this.#report(error)) throw error;
      if (!this.#isStored) this.keep();
    }
  }

  /** Keep the call's messages and its replies for a later call, in place of what was kept of this one. */
  keep(): void {
    const { intent, finishReply = (reply) => reply } = this.#call;
    const messages = [...this.#messages.map((each) => isAnswer(each) ? finishReply(each) : each), ...this.#replies];
    const { unstored } = this.#session.getOutage();
    unstored.remove(this.#kept);
    const turn = { session: this.#session, messages: messages.map(dropClaudeThinking), endedAtMs: performance.now() };
    unstored.add(this.#kept = { ...turn, intent: this.#isStored ? undefined : intent });
  }

  /**
   * Add a model's reply, and return whether the model must be called again because it has only looked things up.
   *
   * A stream that its user has stopped may run on. Its reply is not added after the next question, or to an erased one.
   */
  async addReply(reply: ChatMessage | undefined, prompt: ModelPrompt | undefined): Promise<boolean> {
    if (!reply) return false;
    const fitted = fitMessage(reply);
    const isLookingUp = reply.tool_calls?.every((call) => isLookUp(call.function.name, prompt)) ?? false;
    const isLate = !this.#isStored || this.#kept !== undefined;
    this.#replies.push({ ...fitted, id: isLate ? newId() : this.#writer.deriveReplyId() });
    if (isLate) {
      this.keep();
      return false;
    }
    // What the user has seen is stored also after an abort, but nobody waits long for that.
    const limits = this.#call.signal?.aborted ? { timeoutMs: SHORT_WAIT_MS } : this.#limits;
    try {
      if (await this.#attempt(limits, () => this.#writer.addReply(fitted, limits))) return isLookingUp;
    } catch (error) {
      if (isAnswer(reply)) this.#reportUnstoredAnswer(error);
      else if (!this.#report(error)) throw error;
      if (isOutage(error)) this.keep();
      return isLookingUp;
    }
    this.#session.warn(`a reply was not stored, because the session has changed since its call: ${this.#session.id}`);
    return false;
  }

  /**
   * Add the replies to the session's last question at a run's end, and return whether the session has that question. One that never
   * reached the model is not stored. `isAnswered`: this one has, so its turn is kept in an outage.
   */
  async addNewReplies(isAnswered = true): Promise<boolean> {
    try {
      return await this.#attempt(this.#limits, () => this.#writer.addNewReplies());
    } catch (error) {
      this.#reportUnstoredAnswer(error);
      if (isOutage(error) && isAnswered) this.keep();
      return false;
    }
  }

  /** Add what the session lacks, at a run's end. */
  async addNewMessages(): Promise<void> {
    try {
      await this.#attempt(this.#limits, () => this.#writer.addNewMessages(this.#call));
    } catch (error) {
      this.#reportUnstoredAnswer(error);
      if (isOutage(error)) this.keep();
    }
  }

  async #buildPrompt(): Promise<ModelPrompt> {
    const { tools, isForClaude, additions = [], messages } = this.#call;
    const hasMarkers = this.#options.cache_markers ?? isForClaude;
    // Claude on Bedrock refuses a strict tool, so the node's stays strict only among others that are.
    const ownTools = (tools.length ? tools : [{ name: "" }]).map(({ name, strict }) => ({ function: { name, strict } }));
    const options = { ...this.#options, ...this.#limits, system: this.#system, cache_markers: hasMarkers };
    const prompt = await this.#session.prompt("openai", { ...options, tools: ownTools });
    const tool = prompt.tools.length > ownTools.length ? prompt.tools[0].function : undefined;
    const turns = readTurns(prompt.messages, isForClaude);
    renewFiles(turns, this.#messages);
    insertAdditions(turns, additions, messages.findLast(isQuestion));
    return { turns, hasMarkers, tool };
  }

  #attempt<T>({ signal }: CallOptions, work: () => Promise<T>): Promise<T> {
    if (!this.#onError) return work();
    return this.#session.getOutage().attempt(work, (timeoutMs) => this.#session.latest(1, { signal, timeoutMs }));
  }

  /** Tell the app of an outage, once, and return whether the call may go on. */
  #report(error: unknown): boolean {
    if (!this.#onError || !isOutage(error)) return false;
    if (!this.#hasFailed) this.#onError(error);
    this.#hasFailed = true;
    return true;
  }

  /** The answer has been paid for, so the app gets it. A wrong key fails the next call. */
  #reportUnstoredAnswer(error: unknown): void {
    if (!(error instanceof EngramError) && !this.#call.signal?.aborted) throw error;
    if (!this.#report(error)) this.#session.warn(`an answer may not be stored in ${this.#session.id}: ${error}`);
  }
}

/** Return whether the node answers the calls of a tool, so that the framework must not see them. */
export function isLookUp(toolName: string, prompt: ModelPrompt | undefined): boolean {
  return toolName === MEMORY_TOOL && prompt?.tool !== undefined;
}

function isBlank(message: ChatMessage): boolean {
  return isQuestion(message) && !message.content?.length;
}
