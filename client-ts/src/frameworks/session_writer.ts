/** Makes a session follow the messages that a framework has for a model. The node compares the two. */

import type { CallOptions } from "../call.ts";
import { ConflictError, EngramError } from "../errors.ts";
import { newId } from "../identifiers.ts";
import { batchMessages } from "../message_batches.ts";
import { isOutage } from "../outage.ts";
import { SLOW_NODE_BYTES_PER_MS } from "../retry.ts";
import type { Session } from "../session.ts";
import { sha256 } from "../sha256.ts";
import { reportDropped } from "../unstored_turns.ts";
import type { ChatComparison, ShownChat, ShownMessage } from "../wire.ts";
import { type ChatMessage, describeAttachment, extractText, isQuestion, listParts } from "./messages.ts";
import { dropClaudeThinking } from "./replies.ts";

/** Mostly the last few messages tell. */
const COMPARED_COUNTS = [8, 2_000];

/** So much is sent for a comparison, and so much of each text is compared. */
const TEXT_CHARACTERS_MAX = 50_000;
const CHAT_CHARACTERS_MAX = 600_000;
const COMPARED_CHARACTERS = 20_000;

/** Room for the system messages after a session's last other one. */
const LATEST_COUNT = 10;

const HANDOFF_WARNING = "a handoff's inputFilter has no effect, since every agent gets the session's chat: " +
  "remove it, or run that agent as a tool with a model without memory";

/** What an adapter knows of its messages. */
export interface MessageHints {
  /** What `useChat` has said of the last question. */
  intent?: ShownChat["intent"];
  /** Changes a reply that the session has missed, before it is stored. `followsId` is set if it directly follows that message. */
  finishReply?: (reply: ChatMessage, followsId?: string) => ChatMessage;
}

/** What the node has found, and where the compared messages begin. */
type Comparison = ChatComparison & { offset: number };

export class SessionWriter {
  /** The id of the session's last message, as far as this call knows. */
  lastId = "";
  #session: Session;
  #messages: readonly ChatMessage[];
  #limits: CallOptions;

  /** `messages` are without system messages. `limits` hold for each request. */
  constructor(session: Session, messages: readonly ChatMessage[], limits: CallOptions) {
    this.#session = session;
    this.#messages = messages;
    this.#limits = limits;
  }

  /** Send the turns of an outage, follow an edit, and add what the session lacks. */
  async addNewMessages({ intent, finishReply }: MessageHints): Promise<void> {
    await sendUnstored(this.#session, this.#limits);
    const comparison = await this.#compare({ intent, latest: 1 });
    const calls = (comparison.latest[0]?.original as ChatMessage | undefined)?.tool_calls ?? [];
    // The Agents SDK tells a model of no filter.
    if (!comparison.missing.length && calls.some((call) => call.function?.name.startsWith("transfer_to_"))) {
      this.#session.warnOnce(HANDOFF_WARNING);
    }
    await this.#store(comparison, finishReply);
  }

  /** Add the replies to the session's last question, and return whether that is the framework's. */
  async addNewReplies(): Promise<boolean> {
    await sendUnstored(this.#session, this.#limits);
    const comparison = await this.#compare({});
    const positions = comparison.missing.map(({ position }) => comparison.offset + position);
    if (comparison.rewind || positions.some((position) => !position || isQuestion(this.#messages[position]!))) return false;
    await this.#store(comparison);
    return true;
  }

  /** Add a model's reply, unless the session has changed since `addNewMessages`; return whether it was added. */
  async addReply(reply: ChatMessage, limits: CallOptions): Promise<boolean> {
    const latest = (await this.#session.latest(LATEST_COUNT, limits)).filter((message) => message.role !== "system");
    if ((latest.at(-1)?.id ?? "") !== this.lastId) return false;
    const add = (id: string) => this.#session.addAll([{ ...reply, id }], extendTimeout(limits, [reply]));
    try {
      const [written] = await add(this.deriveReplyId()).catch((error) =>
        hasCode(error, "message_deleted") ? add(newId()) : Promise.reject(error)
      );
      this.lastId = written!.id;
      return true;
    } catch (error) {
      if (hasCode(error, "message_conflict")) return false; // another run has just answered
      throw error;
    }
  }

  /** Return the id of the next reply. It follows from the id before, so of two runs at once only one stores its reply. */
  deriveReplyId(): string {
    return sha256(this.lastId).slice(0, 32);
  }

  /** Store a turn that a client has kept. */
  async addLate(intent: MessageHints["intent"], age_ms: number): Promise<void> {
    await this.#store(await this.#compare({ intent, age_ms }));
  }

  async #compare(fields: Omit<ShownChat, "messages">): Promise<Comparison> {
    for (let round = 0;; round++) {
      const messages = outlineChat(this.#messages.slice(-COMPARED_COUNTS[round]!));
      const offset = this.#messages.length - messages.length;
      const body = { messages, has_earlier: offset > 0, ...fields };
      const comparison = await this.#session.compare(body, extendTimeout(this.#limits, messages));
      if (!comparison.needs_earlier || round === COMPARED_COUNTS.length - 1) return { ...comparison, offset };
    }
  }

  async #store(comparison: Comparison, finishReply: MessageHints["finishReply"] = (reply) => reply): Promise<void> {
    const { missing, rewind, warning, last_id, offset, needs_earlier } = comparison;
    if (warning) this.#session.warn(`${warning}: ${this.#session.id}`);
    const question = this.#messages.findLastIndex(isQuestion);
    let messages = missing.map(({ position, fields, data }, number): ChatMessage => {
      let message: ChatMessage = { ...this.#messages[offset + position]!, ...fields };
      if (message.role === "assistant") message = finishReply(message, number ? undefined : last_id ?? "");
      if (offset + position < question) message = dropClaudeThinking(message); // a missed turn had no prompt
      return { ...message, data: { ...message.data, ...data } };
    });
    // Then the session takes the whole chat.
    if (needs_earlier && missing[0]?.position === 0) {
      messages.unshift(...this.#messages.slice(0, offset).map(dropClaudeThinking));
    }
    const options = extendTimeout(this.#limits, messages);
    this.lastId = messages.at(-1)?.id ?? last_id ?? "";
    if (rewind) {
      const count = batchMessages(messages).next().value?.length ?? 0;
      await this.#session.rewind(rewind.to, { ...options, keep: rewind.keep, replacement: messages.slice(0, count) });
      messages = messages.slice(count);
    }
    await this.#session.addAll(messages, options).catch(async (error) => {
      if (!hasCode(error, "message_conflict")) throw error; // else another run has just taken these ids
      const written = await this.#session.addAll(messages.map((message) => ({ ...message, id: undefined })), options);
      this.lastId = written.at(-1)!.id;
    });
  }
}

/** Send the turns that a session's client has kept for its user. One that can never be stored is reported. */
export async function sendUnstored(session: Session, limits: CallOptions): Promise<void> {
  const { unstored } = session.getOutage();
  for (const turn of unstored.listDue(session)) {
    if (!unstored.has(turn)) continue; // another call has sent it
    try {
      const writer = new SessionWriter(turn.session, turn.messages as ChatMessage[], limits);
      await writer.addLate(turn.intent, Math.round(performance.now() - turn.endedAtMs));
    } catch (error) {
      if (!(error instanceof EngramError) || isOutage(error)) throw error;
      reportDropped(turn, String(error));
    }
    unstored.remove(turn);
  }
}

/** Return what is compared of the last messages, as many as one request takes. */
function outlineChat(messages: readonly ChatMessage[]): ShownMessage[] {
  const outlines = [];
  for (let position = messages.length - 1, room = CHAT_CHARACTERS_MAX; position >= 0 && room >= 0; position--) {
    outlines.push(outlineMessage(messages[position]!));
    room -= outlines.at(-1)!.text?.length ?? 0;
  }
  return outlines.reverse();
}

function outlineMessage({ role, content, tool_calls, tool_call_id, id, data }: ChatMessage): ShownMessage {
  const outline = { role: role as ShownMessage["role"], id: data?.source_id ?? id };
  const call_ids = tool_calls?.map((call) => call.id) ?? (tool_call_id ? [tool_call_id] : []);
  if (role === "tool" || call_ids.length) return { ...outline, call_ids };
  const text = extractText(content);
  const sizes = listParts(content).flatMap((part) => part.type === "text" ? [] : describeAttachment(part).length);
  const unseen = text.slice(COMPARED_CHARACTERS) + sizes.join();
  const digest = unseen && sha256(unseen).slice(0, 16);
  return { ...outline, text: text.slice(0, TEXT_CHARACTERS_MAX).toWellFormed(), digest };
}

/** A node counts and embeds a text before it answers. */
function extendTimeout(limits: CallOptions, messages: readonly object[]): CallOptions {
  if (limits.timeoutMs === undefined) return limits;
  return { ...limits, timeoutMs: limits.timeoutMs + Math.round(JSON.stringify(messages).length / SLOW_NODE_BYTES_PER_MS) };
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof ConflictError && error.code === code;
}
