/**
 * Sessions for the OpenAI Agents SDK: `run(agent, text, { session: new EngramSession(engram.session("trip")) })`.
 *
 * Items must come back unchanged, so each is stored whole, in a field that the node keeps without interpreting it. Beside it stands
 * what contexts and searches use: the text, or a tool call or result in the format of OpenAI's Responses API.
 */

import { checkNoExtraArguments, checkNumber, toArray } from "../arguments.ts";
import { formatValue } from "../call.ts";
import { CompactedHistory, exactKey, type Item } from "./compacted_history.ts";
import type { Drafted } from "../message_batches.ts";
import { InvalidError } from "../errors.ts";
import { checkSession, type Session } from "../session.ts";
import type { MessageView } from "../wire.ts";

/** The message field that stores the SDK's item. */
const ITEM_FIELD = "openai_agents_js";

const NOT_ERASED_WARNING =
  "engram: clearSession() empties the history and keeps the messages searchable, because the SDK also calls it " +
  "to compact; session.memory.clear() erases them";

let hasWarned = false;

/** A conversation of the SDK, and what engram adds: `memory.context()` and `memory.search()`. Compaction erases nothing in `memory`. */
export class EngramSession {
  readonly memory: Session;
  #history: CompactedHistory;
  /** How the last `clearSession` ended, while the next `addItems` may be the rest of a compaction, or its rollback. */
  #lastClear: "done" | "failed" | undefined;
  #warningTimer: ReturnType<typeof setTimeout> | undefined;

  constructor(memory: Session, ...extra: never[]) {
    this.memory = checkSession("new EngramSession", memory);
    checkNoExtraArguments("new EngramSession", extra);
    this.#history = new CompactedHistory(memory, toSdkItem, toEngramMessage);
  }

  /** Return the id of the session. */
  getSessionId(): Promise<string> {
    return Promise.resolve(this.memory.id);
  }

  /** Return the newest items, or all, oldest first. */
  async getItems(limit?: number): Promise<Item[]> {
    checkNumber("limit", limit ??= Infinity);
    if (this.#lastClear === "done") this.#lastClear = undefined; // a compaction adds its items without reading first
    return limit <= 0 ? [] : (await this.#history.latest(limit)).map((entry) => entry.item);
  }

  /** Add items, in order; those of one request are written together, all or none. */
  async addItems(items: Item[]): Promise<void> {
    items = toArray("items", items);
    if (!this.#lastClear) return void await this.memory.addAll(items.map(toEngramMessage));
    this.#lastClear = undefined;
    clearTimeout(this.#warningTimer);
    await this.#history.replace([...await this.getItems(), ...items]); // the history is empty, unless clearing it failed
  }

  /**
   * Replace the history. The runner calls this when a model returns a compaction item; what follows that is mostly new.
   * The runner does not pass the user's message of that turn, so that message is not stored.
   */
  async replaceHistoryWithCompaction(items: Item[]): Promise<void> {
    await this.#history.replace(toArray("items", items), exactKey);
  }

  /** Erase the newest item and return it. Concurrent calls get different items. */
  async popItem(...extra: never[]): Promise<Item | undefined> {
    checkNoExtraArguments("popItem", extra);
    while (true) {
      const [newest] = await this.#history.latest(1);
      if (!newest || await this.memory.forget(newest.messageId)) return newest?.item;
    }
  }

  /**
   * Empty the history, and keep the messages searchable: `OpenAIResponsesCompactionSession` makes the same call to compact.
   * `memory.clear()` erases them.
   */
  async clearSession(...extra: never[]): Promise<void> {
    checkNoExtraArguments("clearSession", extra);
    this.#lastClear = "failed";
    clearTimeout(this.#warningTimer);
    if ((await this.#history.latest(1)).length) {
      await this.#history.replace([]);
      this.#warnUnlessCompacting();
    }
    this.#lastClear = "done";
  }

  /** Warn a program that clears in order to erase. A compaction adds its items before any timer fires, and so cancels the warning. */
  #warnUnlessCompacting(): void {
    if (hasWarned) return;
    this.#warningTimer = setTimeout(() => {
      hasWarned = true;
      console.warn(NOT_ERASED_WARNING);
    });
  }
}

/** Return the engram message for an item. */
function toEngramMessage(item: Item): Drafted {
  if (typeof item !== "object" || item === null) throw new InvalidError(`an item is ${formatValue(item)}; it takes an object`);
  const { type, callId: call_id, name } = item;
  if (type === "function_call") return { type, call_id, name, arguments: item.arguments, [ITEM_FIELD]: item };
  if (type === "function_call_result") {
    return { type: "function_call_output", call_id, output: extractText(item.output), [ITEM_FIELD]: item };
  }
  const text = extractText(item.content);
  return {
    role: item.role ?? "assistant",
    content: text.trim() ? text : null,
    [ITEM_FIELD]: item,
    data: { carries: ITEM_FIELD },
  };
}

/** Return the item of a message; undefined if it has none, such as a tool's message that another program wrote. */
function toSdkItem({ original, role, content, data }: MessageView): Item | undefined {
  const { [ITEM_FIELD]: item, type, encrypted_content } = (original ?? {}) as Item;
  if (type === "compaction") { // the Python client wrote it, and it stands for all that came before it
    const id = (data as Item)?.aside?.id;
    return { type, encrypted_content, ...(id ? { id } : {}) };
  }
  if (item || role === "tool" || !content) return item;
  if (role !== "assistant") return { role, content };
  return { role, status: "completed", content: [{ type: "output_text", text: content }] };
}

/** Return the texts in the content of an item, or in the output of a tool. */
function extractText(content: unknown): string {
  if (typeof content === "string") return content;
  const parts = (Array.isArray(content) ? content : [content]) as ({ text?: string; transcript?: string } | undefined)[];
  return parts.map((part) => part?.text ?? part?.transcript).filter(Boolean).join("\n");
}
