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

import type { Drafted } from "./drafts.ts";
import { newId } from "./identifiers.ts";
import type { Session } from "./session.ts";
import type { MessageView } from "./wire.ts";

export type Item = any;

/** The field of a boundary that has its references. */
const BOUNDARY = "openai_agents_history";

/** In a template, `{ $from: path }` stands for the string at this path in the message. */
const LINK = "$from";

const PAGE = 200;

interface Reference {
  id: string;
  /** A template, if compaction gave the item another shape. Python's SDK has other item types, and its own field. */
  js?: unknown;
}

type Path = readonly (string | number)[];

/** An item of the history, and the message that stores it. */
export interface Entry {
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
  async latest(count = Infinity): Promise<Entry[]> {
    const entries: Entry[] = [];
    for await (const entry of this.#entries(Math.min(count, PAGE))) {
      if (entries.push(entry) >= count) break;
    }
    return entries.reverse();
  }

  /** Make `items` the whole history. Only those whose key no message of the session has become messages. */
  async replace(items: readonly Item[], keyOf: (item: Item) => string = matchKey): Promise<void> {
    const stored = new Map<string, [MessageView, Item][]>(items.map((item) => [keyOf(item), []]));
    for (const message of items.length ? await this.#session.messages().all() : []) {
      const item = this.#toItem(message);
      if (item) stored.get(keyOf(item))?.push([message, item]);
    }
    const messages: Drafted[] = [];
    const references = [...items].reverse().map((item): Reference => { // of equal messages, compaction retains the newest
      const [message, original] = stored.get(keyOf(item))!.pop() ?? [];
      if (message) return { id: message.id, js: exactKey(item) === exactKey(original) ? undefined : link(item, message) };
      const id = newId();
      messages.push({ ...this.#toMessage(item), id });
      return { id };
    });
    const boundary = { role: "assistant", content: null, [BOUNDARY]: references.reverse(), data: { carries: BOUNDARY } };
    await this.#session.addAll([...messages.reverse(), boundary]);
  }

  /** Yield the history, newest first. */
  async *#entries(firstPage: number): AsyncGenerator<Entry, void, undefined> {
    const messages = this.#messages(firstPage);
    const next = async () => (await messages.next()).value ?? undefined;
    let references: Reference[] | undefined;
    while (!references) {
      const message = await next();
      if (!message) return;
      references = (message.original as any)?.[BOUNDARY];
      const item = this.#toItem(message);
      if (item) yield { messageId: message.id, item };
    }
    const older = new Map<string, MessageView>();
    for (const { id, js } of references.reverse()) {
      for (let message; !older.has(id) && (message = await next());) older.set(message.id, message);
      const source = older.get(id); // none if it was erased
      const item = source && (js ? resolve(js, source) : this.#toItem(source));
      if (item) yield { messageId: id, item };
    }
  }

  async *#messages(firstPage: number): AsyncGenerator<MessageView, undefined, undefined> {
    const pages = this.#session.messages({ order: "desc" });
    let page = await pages.page(null, { limit: firstPage });
    yield* page.items;
    while (page.next_cursor) {
      page = await pages.page(page.next_cursor, { limit: PAGE });
      yield* page.items;
    }
  }
}

/** Return a key that only equal items share. */
export function exactKey(item: Item): string {
  const sorted = (value: object) => Object.fromEntries(Object.entries(value).sort(([one], [other]) => one < other ? -1 : 1));
  return JSON.stringify(item, (_, value) => isObject(value) && !Array.isArray(value) ? sorted(value) : value);
}

/** Return what identifies an item across `responses.compact`, which gives messages new ids and turns their texts into parts. */
function matchKey(item: Item): string {
  const { role, content } = item;
  const text = Array.isArray(content) ? content.map((part) => part?.text).filter(Boolean).join("\n") : content;
  return exactKey(role && text ? [role, text] : item);
}

/** Return the template of an item: links in place of the strings that the message has. */
function link(item: Item, { content, original }: MessageView): unknown {
  const paths = new Map(strings({ content, original }, []));
  const linked = (value: unknown): unknown => {
    if (isObject(value)) return mapValues(value, linked);
    return typeof value === "string" && paths.has(value) ? { [LINK]: paths.get(value) } : value;
  };
  return linked(JSON.parse(JSON.stringify(item)));
}

function* strings(value: unknown, path: Path): Generator<[string, Path], void, undefined> {
  if (typeof value === "string") yield [value, path];
  for (const [key, each] of isObject(value) ? Object.entries(value) : []) yield* strings(each, [...path, key]);
}

function resolve(template: any, message: MessageView): unknown {
  if (!isObject(template)) return template;
  if (LINK in template) return (template[LINK] as Path).reduce((value: any, key) => value[key], message);
  return mapValues(template, (each) => resolve(each, message));
}

function mapValues(value: object, convert: (each: unknown) => unknown): object {
  if (Array.isArray(value)) return value.map((each) => convert(each));
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, convert(each)]));
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}
