/** What all adapters do around a call of a model: add what is new, read the prompt, and add the reply. */

import { ConflictError, InvalidError } from "../errors.ts";
import { newId } from "../identifiers.ts";
import { iteratePages } from "../pagination.ts";
import { MEMORY_TOOL, type ToolPromptOptions } from "../search_context.ts";
import { checkSession, type Session } from "../session.ts";
import { sha256 } from "../sha256.ts";
import type { MessageView } from "../wire.ts";
import { readTurns, type Turn } from "./cache_markers.ts";
import { buildMatchKey, type ChatMessage, extractText, fromStoredMessage, isAnswer, isQuestion } from "./messages.ts";
import { digestRequest, findNewMessages, findTurnStart, locateMessage, type Overlap } from "./new_messages.ts";

/** Mostly enough for the session's last step. */
const FIRST_PAGE_SIZE = 10;

export const OPTION_NAMES = [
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
export type WithMemoryOptions = Pick<ToolPromptOptions, typeof OPTION_NAMES[number]>;

/** What a framework was about to send. */
export interface ModelCall {
  /** With its system messages, which are not stored. */
  messages: readonly ChatMessage[];
  /** The app's own functions. */
  tools: readonly { name: string; strict?: boolean }[];
  isForClaude: boolean;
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

/** A session during one call of a framework, which is several of the model if that looks things up. */
export class PromptedChat {
  #session: Session;
  #options: WithMemoryOptions;
  #call: ModelCall;
  #system: string;
  #messages: ChatMessage[];
  /** The id of the session's last message, as far as this call knows. */
  #lastId = "";

  constructor(session: Session, options: WithMemoryOptions, call: ModelCall) {
    this.#session = session;
    this.#options = options;
    this.#call = call;
    const isSystem = (message: ChatMessage) => message.role === "system";
    this.#system = call.messages.filter(isSystem).map((message) => extractText(message.content)).filter(Boolean).join("\n\n");
    this.#messages = call.messages.filter((message) => !isSystem(message) && !isBlank(message));
    // Its answer would pass for more of the one before.
    if (call.messages.slice(-1).some(isBlank)) throw new InvalidError("the user's message is blank; it takes a text or a file");
  }

  /** Erase the stored question that has the id of the framework's last one, and all after it, and add that one instead. */
  async replaceQuestion(): Promise<void> {
    const question = this.#messages.at(-1);
    const id = question?.data?.source_id;
    if (!question || !isQuestion(question) || !id) return;
    for await (const stored of this.#iterateNewestFirst()) {
      if (stored.role !== "user" || (fromStoredMessage(stored).data?.source_id ?? stored.id) !== id) continue;
      const data = { ...question.data, request: digestRequest(this.#messages, this.#system) };
      const { name, metadata, private: isPrivate, reply_to } = stored;
      const replacement = { ...question, data, name, metadata, private: isPrivate, reply_to };
      return void await this.#session.rewind(stored, { replacement: [replacement] });
    }
  }

  /** Add what the session lacks. `finishAnswer` changes an earlier turn's answer before it is stored. */
  async addNewMessages(finishAnswer = (answer: ChatMessage) => answer): Promise<void> {
    const overlap = await this.#readOverlap();
    const request = digestRequest(this.#messages, this.#system);
    if (request && overlap?.stored?.data?.request === request && overlap.later.some(isAnswer)) {
      await this.#session.rewind(overlap.storedId);
      this.#lastId = overlap.storedId;
      return;
    }
    if (overlap && overlap.position < 0 && findTurnStart(this.#messages) > 0) {
      this.#session.warnOnce(
        "a call's messages lack the last turn of its session, and the model gets the session's: " +
          "after an edit, call session.rewind, or with useChat pass chatRequest",
      );
    }
    const { earlier, current } = findNewMessages(this.#messages, overlap);
    const question = this.#messages.at(-1);
    await this.#add(
      earlier.map((message) => overlap && isAnswer(message) ? finishAnswer(message) : message),
      current.map((message) => request && message === question ? { ...message, data: { ...message.data, request } } : message),
    );
  }

  /** Add the replies to the session's last question. A question that never reached the model is not stored. */
  async addNewReplies(): Promise<void> {
    const overlap = await this.#readOverlap();
    if (!overlap || overlap.position < findTurnStart(this.#messages)) return;
    const { current } = findNewMessages(this.#messages, overlap);
    if (!current.some(isQuestion)) await this.#add([], current);
  }

  /** Return what the model gets now. */
  async readPrompt(signal?: AbortSignal): Promise<ModelPrompt> {
    const { tools, isForClaude } = this.#call;
    const hasMarkers = this.#options.cache_markers ?? isForClaude;
    // Claude on Bedrock refuses a strict tool, so the node's stays strict only among others that are.
    const ownTools = (tools.length ? tools : [{ name: "" }]).map(({ name, strict }) => ({ function: { name, strict } }));
    const options = { ...this.#options, system: this.#system, cache_markers: hasMarkers, signal };
    const prompt = await this.#session.prompt("openai", { ...options, tools: ownTools });
    const tool = prompt.tools.length > ownTools.length ? prompt.tools[0].function : undefined;
    return { turns: readTurns(prompt.messages, isForClaude), hasMarkers, tool };
  }

  /**
   * Add a model's reply, and return whether the model must be called again because it has only looked things up.
   *
   * A stream that its user has stopped may run on. Its reply is not added after the next question, or to an erased one.
   */
  async addReply(reply: ChatMessage | undefined, prompt: ModelPrompt): Promise<boolean> {
    if (!reply) return false;
    const latest = (await this.#session.latest(FIRST_PAGE_SIZE)).filter((message) => message.role !== "system");
    try {
      if ((latest.at(-1)?.id ?? "") === this.#lastId) {
        await this.#add([], [reply]);
        return reply.tool_calls?.every((call) => isLookUp(call.function.name, prompt)) ?? false;
      }
    } catch (error) {
      if (!hasCode(error, "message_conflict")) throw error; // another run has just answered
    }
    this.#session.warn(`a reply was not stored, because the session has changed since its call: ${this.#session.id}`);
    return false;
  }

  /** Read the session back to the newest message that the framework has, or to the last question; undefined if it is empty. */
  async #readOverlap(): Promise<(Overlap & { stored?: ChatMessage; storedId: string }) | undefined> {
    const later: ChatMessage[] = [];
    this.#lastId = "";
    for await (const view of this.#iterateNewestFirst()) {
      if (view.role === "system") continue;
      this.#lastId ||= view.id;
      const stored = fromStoredMessage(view);
      const position = locateMessage(stored, later, this.#messages);
      if (position >= 0 || isQuestion(stored)) return { position, later, stored, storedId: view.id };
      later.unshift(stored);
    }
    return later.length ? { position: -1, later, storedId: "" } : undefined;
  }

  #iterateNewestFirst(): AsyncIterable<MessageView> {
    return iteratePages(this.#session.messages({ order: "desc" }), FIRST_PAGE_SIZE);
  }

  /**
   * Add messages under ids that follow from the id before. So a request that arrives twice at once stores them once, and the node
   * refuses an earlier turn's answer that was forgotten.
   */
  async #add(earlier: readonly ChatMessage[], current: readonly ChatMessage[]): Promise<void> {
    let id = this.#lastId;
    const chained = [...earlier, ...current].map((message) => {
      id = sha256(id + (isAnswer(message) ? "" : buildMatchKey(message))).slice(0, 32);
      return { ...message, id };
    });
    const written = await this.#session.addAll(chained).catch((error) => {
      const isTaken = hasCode(error, "message_conflict") && [...earlier, ...current].some(isQuestion);
      if (!isTaken && !hasCode(error, "message_deleted")) throw error;
      if (earlier.length) this.#session.warn(`${earlier.length} earlier messages are not stored again: ${error.message}`);
      return this.#session.addAll(current.map((message) => ({ ...message, id: newId() })));
    });
    this.#lastId = written.at(-1)?.id ?? this.#lastId;
  }
}

/** Return whether the node answers the calls of a tool, so that the framework must not see them. */
export function isLookUp(toolName: string, prompt: ModelPrompt): boolean {
  return toolName === MEMORY_TOOL && prompt.tool !== undefined;
}

function isBlank(message: ChatMessage): boolean {
  return isQuestion(message) && !message.content?.length;
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof ConflictError && error.code === code;
}
