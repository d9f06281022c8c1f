/**
 * The history that the OpenAI Agents SDK sees of a session. Compaction shortens it without erasing a message.
 *
 * A compaction appends a *boundary*: a message without text that lists, by id, the messages with which the history now begins. The
 * history is those, and all that follow the newest boundary. A boundary holds no copy of their texts, so a retained message is found
 * once, and forgetting it takes it out of the history, too.
 *
 * client/engram_client/compacted_history.py reads and writes the same format.
 */

// deno-lint-ignore-file no-explicit-any -- the SDK's `AgentInputItem`, without a dependency on it

import { isObject } from "../arguments.ts";
import type { Drafted } from "../message_batches.ts";
import { newId } from "../identifiers.ts";
import { iteratePages } from "../pagination.ts";
import type { Session } from "../session.ts";
import type { MessageView } from "../wire.ts";

export type Item = any;

/** The field of a boundary that has its references. */
const BOUNDARY_FIELD = "openai_agents_history";

/** In a template, `{ $from: path }` stands for the string at this path in the message. */
const LINK_FIELD = "$from";

interface MessageReference {
  id: string;
  /** A template, if compaction gave the item another shape. Python's SDK has other item types, and its own field. */
  js?: unknown;
}

type Path = readonly (string | number)[];

/** An item of the history, and the message that stores it. */
export interface HistoryEntry {
  messageId: string;
  item: Item;
}

/** Reads and replaces the history of one session. */
export class CompactedHistory {
  #session: Session;
  #toItem: (message: MessageView) => Item | undefined;
  #toMessage: (item: Item) => Drafted;

  constructor(session: Session, toItem: (message: MessageView) => Item | undefined, toMessage: (item: Item) => Drafted) {
    this.#session = session;
    this.#toItem = toItem;
    this.#toMessage = toMessage;
  }

  /** Return the last `count` entries, oldest first. */
  async latest(count = Infinity): Promise<HistoryEntry[]> {
    const entries: HistoryEntry[] = [];
    for await (const entry of this.#iterateEntries(count)) {
      if (entries.push(entry) >= count) break;
    }
    return entries.reverse();
  }

  /** Make `items` the whole history. An item is stored as a new message only if no existing message has the same key. */
  async replace(items: readonly Item[], getKey: (item: Item) => string = matchKey): Promise<void> {
    const stored = new Map<string, [MessageView, Item][]>(items.map((item) => [getKey(item), []]));
    for (const message of items.length ? await this.#session.messages().all() : []) {
      const item = this.#toItem(message);
      if (item) stored.get(getKey(item))?.push([message, item]);
    }
    const messages: Drafted[] = [];
    const references = [...items].reverse().map((item): MessageReference => { // of equal messages, compaction retains the newest
      const [message, original] = stored.get(getKey(item))!.pop() ?? [];
      if (message) {
        return { id: message.id, js: exactKey(item) === exactKey(original) ? undefined : buildTemplate(item, message) };
      }
      const id = newId();
      messages.push({ ...this.#toMessage(item), id });
      return { id };
    });
    const boundary = {
      role: "assistant",
      content: null,
      [BOUNDARY_FIELD]: references.reverse(),
      data: { carries: BOUNDARY_FIELD },
    };
    await this.#session.addAll([...messages.reverse(), boundary]);
  }

  /** Yield the history, newest first. */
  async *#iterateEntries(firstPageSize: number): AsyncGenerator<HistoryEntry, void, undefined> {
    const messages = iteratePages(this.#session.messages({ order: "desc" }), firstPageSize);
    const next = async () => (await messages.next()).value ?? undefined;
    let references: MessageReference[] | undefined;
    while (!references) {
      const message = await next();
      if (!message) return;
      references = (message.original as any)?.[BOUNDARY_FIELD];
      const item = this.#toItem(message);
      if (item) yield { messageId: message.id, item };
    }
    const older = new Map<string, MessageView>();
    for (const { id, js } of references.reverse()) {
      for (let message; !older.has(id) && (message = await next());) older.set(message.id, message);
      const source = older.get(id); // none if it was erased
      const item = source && (js ? resolveTemplate(js, source) : this.#toItem(source));
      if (item) yield { messageId: id, item };
    }
  }
}

/** Return a key that only equal items share. */
export function exactKey(item: Item): string {
  const sortKeys = (value: object) => Object.fromEntries(Object.entries(value).sort(([a], [b]) => a < b ? -1 : 1));
  return JSON.stringify(item, (_, value) => isObject(value) && !Array.isArray(value) ? sortKeys(value) : value);
}

/** Return what identifies an item across `responses.compact`, which gives messages new ids and turns their texts into parts. */
function matchKey(item: Item): string {
  const { role, content } = item;
  const text = Array.isArray(content) ? content.map((part) => part?.text).filter(Boolean).join("\n") : content;
  return exactKey(role && text ? [role, text] : item);
}

/** Return the template of an item: links in place of the strings that the message has. */
function buildTemplate(item: Item, { content, original }: MessageView): unknown {
  const paths = new Map(walkStrings({ content, original }, []));
  const replaceWithLinks = (value: unknown): unknown => {
    if (isObject(value)) return mapValues(value, replaceWithLinks);
    return typeof value === "string" && paths.has(value) ? { [LINK_FIELD]: paths.get(value) } : value;
  };
  return replaceWithLinks(JSON.parse(JSON.stringify(item)));
}

function* walkStrings(value: unknown, path: Path): Generator<[string, Path], void, undefined> {
  if (typeof value === "string") yield [value, path];
  for (const [key, child] of isObject(value) ? Object.entries(value) : []) yield* walkStrings(child, [...path, key]);
}

function resolveTemplate(template: any, message: MessageView): unknown {
  if (!isObject(template)) return template;
  if (LINK_FIELD in template) return (template[LINK_FIELD] as Path).reduce((value: any, key) => value[key], message);
  return mapValues(template, (child) => resolveTemplate(child, message));
}

function mapValues(value: object, convert: (child: unknown) => unknown): object {
  if (Array.isArray(value)) return value.map((child) => convert(child));
  return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, convert(child)]));
}
