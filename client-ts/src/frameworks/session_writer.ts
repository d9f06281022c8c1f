/** Brings a session up to date with the messages that a framework has for a model. */

import type { CallOptions } from "../call.ts";
import { ConflictError } from "../errors.ts";
import { isUuid, newId } from "../identifiers.ts";
import { defaultIfSessionMissing, iteratePages } from "../pagination.ts";
import { SLOW_NODE_BYTES_PER_MS } from "../retry.ts";
import type { Session } from "../session.ts";
import { sha256 } from "../sha256.ts";
import type { ErasedMessages, MessageView } from "../wire.ts";
import { buildMatchKey, type ChatMessage, fromStoredMessage, isAnswer, isQuestion } from "./messages.ts";
import {
  alignLastTurn,
  digestRequest,
  findEdit,
  findNewMessages,
  findTurnStart,
  hasOtherAnswer,
  isFork,
  isSameAnswer,
  locateMessage,
  type Overlap,
} from "./new_messages.ts";

/** Mostly enough for the session's last step. */
const FIRST_PAGE_SIZE = 10;

/** So many of the newest messages are compared if the last turn alone does not tell. */
const COMPARED_MESSAGES = 100;

const FORK_ERROR =
  "the messages leave out a turn that the session has after the same history, so they are an edit or an older " +
  "copy of the chat: after an edit, call session.rewind, or pass chatRequest with all messages; else load the chat again";

const MISMATCH_WARNING = "a call's messages lack the last turn of its session, or have it in other words, and the model gets " +
  "the session's: after an edit, call session.rewind, or with useChat pass chatRequest";

const HANDOFF_WARNING = "a handoff's inputFilter has no effect, since every agent gets the session's chat: " +
  "remove it, or run that agent as a tool with a model without memory";

/** What an adapter knows of its messages. */
export interface MessageHints {
  /** What `useChat` has said of the last question. */
  intent?: "new" | "replace" | "unknown";
  /** Changes a reply that the session has missed, before it is stored. `isNext`: it directly follows the session's last message. */
  finishReply?: (reply: ChatMessage, lastId: string, isNext: boolean) => ChatMessage;
}

interface StoredOverlap extends Overlap {
  stored?: ChatMessage;
  storedId: string;
  /** How many messages follow the stored one, with system messages. */
  depth: number;
}

export class SessionWriter {
  /** The id of the session's last message, as far as this call knows. */
  lastId = "";
  #session: Session;
  #messages: readonly ChatMessage[];
  #request: string | undefined;
  #limits: CallOptions;

  /** `messages` are without system messages. `limits` hold for each request. */
  constructor(session: Session, messages: readonly ChatMessage[], system: string, limits: CallOptions) {
    this.#session = session;
    this.#messages = messages;
    this.#request = digestRequest(messages, system);
    this.#limits = limits;
  }

  /** Follow an edit, and add what the session lacks. */
  async addNewMessages({ intent, finishReply = (reply) => reply }: MessageHints): Promise<void> {
    if (intent === "replace") await this.#replaceLastQuestion();
    let overlap = await this.#readOverlap();
    if (this.#request && overlap?.stored?.data?.request === this.#request && overlap.later.some(isAnswer)) {
      await this.#session.rewind(overlap.storedId, this.#limits);
      this.lastId = overlap.storedId;
      return;
    }
    if (overlap && await this.#followEdit(overlap, intent)) overlap = await this.#readOverlap();
    if (overlap && hasLostHandoff(overlap, this.#messages)) this.#session.warnOnce(HANDOFF_WARNING);
    const { earlier, current, continuesChat } = await this.#findMissing(overlap, intent);
    const question = this.#messages.at(-1);
    const prepare = (message: ChatMessage): ChatMessage => {
      if (message.role === "assistant") return finishReply(message, this.lastId, message === earlier[0]);
      if (message !== question || !this.#request) return message;
      return { ...message, data: { ...message.data, request: this.#request, continues_chat: continuesChat || undefined } };
    };
    await this.#add(earlier.map(prepare), current.map(prepare), this.#limits);
  }

  /** Add the replies to the session's last question, and return whether that is the framework's. */
  async addNewReplies(): Promise<boolean> {
    const overlap = await this.#readOverlap();
    if (!overlap || overlap.position < findTurnStart(this.#messages)) return false;
    const { current } = findNewMessages(this.#messages, overlap);
    if (current.some(isQuestion)) return false;
    await this.#add([], current, this.#limits);
    return true;
  }

  /** Add a model's reply, unless the session has changed since `addNewMessages`; return whether it was added. */
  async addReply(reply: ChatMessage, limits: CallOptions): Promise<boolean> {
    const latest = (await this.#session.latest(FIRST_PAGE_SIZE, limits)).filter((message) => message.role !== "system");
    if ((latest.at(-1)?.id ?? "") !== this.lastId) return false;
    try {
      await this.#add([], [reply], limits);
      return true;
    } catch (error) {
      if (hasCode(error, "message_conflict")) return false; // another run has just answered
      throw error;
    }
  }

  /** Erase the stored question that has the id of the framework's last one, and all after it, and add that one instead. */
  async #replaceLastQuestion(): Promise<void> {
    const question = this.#messages.at(-1);
    const id = question?.data?.source_id;
    if (!question || !isQuestion(question) || !id) return;
    for await (const view of this.#iterateNewestFirst()) {
      if (view.role === "user" && (fromStoredMessage(view).data?.source_id ?? view.id) === id) {
        return await this.#replace(view, question);
      }
    }
  }

  /** Replace a stored question that the framework has under the same id in other words; return whether there was one. */
  async #followEdit(overlap: StoredOverlap, intent: MessageHints["intent"]): Promise<boolean> {
    const ids = this.#messages.map((message) => isQuestion(message) ? message.data?.source_id : undefined);
    const id = overlap.stored?.data?.source_id;
    const isElsewhere = id !== undefined && ids.includes(id) && ids[overlap.position] !== id;
    const hasLastTurn = overlap.position >= 0 && !isElsewhere && !hasOtherAnswer(this.#messages, overlap);
    if (hasLastTurn || !ids.some(Boolean)) return false;
    const views = await this.#readEditable();
    const stored = views.map((view) => {
      const message = fromStoredMessage(view);
      return { ...message, data: { source_id: view.id, ...message.data } };
    });
    const edit = findEdit(stored, this.#messages, intent);
    const isLast = edit?.question === this.#messages.at(-1);
    // A generated id is that of an earlier edit. An older copy of the chat has the words that this has erased.
    if (!edit || (!isLast && isUuid(views[edit.position]!.id))) return false;
    await this.#replace(views[edit.position]!, edit.question);
    return true;
  }

  /** Return the messages that an edit may concern. Without a history it is of the first question, or of a recent one. */
  async #readEditable(): Promise<MessageView[]> {
    if (findTurnStart(this.#messages) > 0) return await this.#session.messages(this.#limits).all();
    const recent = await this.#session.latest(FIRST_PAGE_SIZE, this.#limits);
    if (recent.length < FIRST_PAGE_SIZE) return recent;
    const { items } = await this.#session.messages(this.#limits).page(null, { limit: FIRST_PAGE_SIZE });
    return [...items.filter((first) => !recent.some(({ id }) => id === first.id)), ...recent];
  }

  async #replace(stored: MessageView, question: ChatMessage): Promise<void> {
    const data = { ...question.data, request: question === this.#messages.at(-1) ? this.#request : undefined };
    const { name, metadata, private: isPrivate, reply_to } = stored;
    const replacement = [{ ...question, data, name, metadata, private: isPrivate, reply_to }];
    await this.#session.rewind(stored, { ...extendTimeout(this.#limits, replacement), replacement });
  }

  /** Return what the session lacks and has not erased. `continuesChat`: the framework has the session's last turn. */
  async #findMissing(
    overlap: StoredOverlap | undefined,
    intent: MessageHints["intent"],
  ): Promise<{ earlier: ChatMessage[]; current: ChatMessage[]; continuesChat: boolean }> {
    const messages = this.#messages;
    let erasures: Promise<ErasedMessages> | undefined;
    const readErasures = () => erasures ??= this.#readErasures();
    if (overlap && findTurnStart(messages) > 0) overlap = await this.#checkOverlap(overlap, intent, readErasures);
    const { earlier, current } = findNewMessages(messages, overlap);
    const kept = earlier.length ? dropErased(earlier, messages, overlap, await readErasures()) : earlier;
    if (kept.length < earlier.length) {
      const count = earlier.length - kept.length;
      this.#session.warn(`${count} earlier messages are not stored, since they may have been erased: ${this.#session.id}`);
    }
    return { earlier: kept, current, continuesChat: overlap !== undefined && overlap.position >= 0 };
  }

  /** Compare more turns if the session's last one is missing, differs, or is not the framework's previous one. */
  async #checkOverlap(
    overlap: StoredOverlap,
    intent: MessageHints["intent"],
    readErasures: () => Promise<ErasedMessages>,
  ): Promise<StoredOverlap> {
    const messages = this.#messages;
    const { stored, position } = overlap;
    const isDifferent = position >= 0 && hasOtherAnswer(messages, overlap);
    const id = stored?.data?.source_id;
    const isCertain = position >= 0 &&
      (!isQuestion(stored!) || (id !== undefined && messages[position]!.data?.source_id === id));
    const isPlain = position >= 0 && !isDifferent && !findNewMessages(messages, overlap).earlier.some(isQuestion) &&
      messages.filter((message) => isQuestion(message) && locateMessage(stored!, [], [message]) === 0).length === 1;
    if (isCertain || isPlain) {
      if (isDifferent) this.#session.warnOnce(MISMATCH_WARNING);
      return overlap;
    }
    const recent = (await this.#session.latest(COMPARED_MESSAGES, this.#limits)).map(fromStoredMessage);
    const erased = position < 0 ? undefined : await readErasures();
    // What precedes a gap would be out of step with the framework's messages.
    const unbroken = recent.slice(-Math.max(overlap.depth + 1, erased?.followed_by ?? 0));
    const isWhole = recent.length < COMPARED_MESSAGES && erased?.messages === 0;
    const aligned = { ...overlap, position: position < 0 ? -1 : alignLastTurn(unbroken, messages, isWhole) };
    if (aligned.position >= 0 && !hasOtherAnswer(messages, aligned)) return aligned;
    // `useChat` names an edit, so its other forks are older tabs.
    if ((intent ?? "unknown") === "unknown" && isFork(recent, messages)) throw new ConflictError(FORK_ERROR);
    this.#session.warnOnce(MISMATCH_WARNING);
    return aligned;
  }

  async #readErasures(): Promise<ErasedMessages> {
    const unwritten = { erased: { messages: 0, followed_by: 0 } };
    return (await this.#session.view(this.#limits).catch((error) => defaultIfSessionMissing(error, unwritten))).erased!;
  }

  /** Read the session back to the newest message that the framework has, or to the last question; undefined if it is empty. */
  async #readOverlap(): Promise<StoredOverlap | undefined> {
    const later: ChatMessage[] = [];
    let depth = -1;
    this.lastId = "";
    for await (const view of this.#iterateNewestFirst()) {
      depth++;
      if (view.role === "system") continue;
      this.lastId ||= view.id;
      const stored = fromStoredMessage(view);
      const position = locateMessage(stored, later, this.#messages);
      if (position >= 0 || isQuestion(stored)) return { position, later, stored, storedId: view.id, depth };
      later.unshift(stored);
    }
    return later.length ? { position: -1, later, storedId: "", depth } : undefined;
  }

  #iterateNewestFirst(): AsyncIterable<MessageView> {
    return iteratePages(this.#session.messages({ ...this.#limits, order: "desc" }), FIRST_PAGE_SIZE);
  }

  /** Add messages under ids that follow from the id before. So a request that arrives twice at once stores them once. */
  async #add(earlier: readonly ChatMessage[], current: readonly ChatMessage[], limits: CallOptions): Promise<void> {
    let id = this.lastId;
    const chained = [...earlier, ...current].map((message) => {
      id = sha256(id + (isAnswer(message) ? "" : buildMatchKey(message))).slice(0, 32);
      return { ...message, id };
    });
    const options = extendTimeout(limits, chained);
    const written = await this.#session.addAll(chained, options).catch((error) => {
      const isTaken = hasCode(error, "message_conflict") && chained.some(isQuestion);
      if (!isTaken && !hasCode(error, "message_deleted")) throw error;
      if (earlier.length) this.#session.warn(`${earlier.length} earlier messages are not stored again: ${error.message}`);
      // A question or an answer may be meant anew, but a result is the one that was forgotten.
      const wanted = isTaken || current[0]?.role !== "tool" ? current : current.slice(1);
      return this.#session.addAll(wanted.map((message) => ({ ...message, id: newId() })), options);
    });
    this.lastId = written.at(-1)?.id ?? this.lastId;
  }
}

/** Return those of the earlier messages that the session cannot have had. */
function dropErased(
  earlier: ChatMessage[],
  messages: readonly ChatMessage[],
  overlap: StoredOverlap | undefined,
  erased: ErasedMessages,
): ChatMessage[] {
  if (!erased.messages || (overlap && erased.followed_by > overlap.depth)) return earlier;
  const answer = erased.followed_by ? overlap?.later.at(-1) : undefined;
  if (!answer || !isAnswer(answer)) return [];
  // Nothing is erased after the session's last answer, as when that was regenerated.
  const position = earlier.findLastIndex((message) => isAnswer(message) && isSameAnswer(message, answer));
  return position >= 0 || !hasOtherAnswer(messages, overlap!) ? earlier.slice(position + 1) : [];
}

/** Return whether the session ends with a handoff that the next agent's messages lack. The Agents SDK tells a model of no filter. */
function hasLostHandoff({ position, later }: Overlap, messages: readonly ChatMessage[]): boolean {
  const calls = later.at(-1)?.tool_calls ?? [];
  return position >= findTurnStart(messages) && calls.some((call) => call.function.name.startsWith("transfer_to_"));
}

/** A node counts and embeds a text before it answers. */
function extendTimeout(limits: CallOptions, messages: readonly object[]): CallOptions {
  if (limits.timeoutMs === undefined) return limits;
  return { ...limits, timeoutMs: limits.timeoutMs + Math.round(JSON.stringify(messages).length / SLOW_NODE_BYTES_PER_MS) };
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof ConflictError && error.code === code;
}
