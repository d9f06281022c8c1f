// The types of the SDK differ from version to version; what is used here is the same in all of them since 5.
// deno-lint-ignore-file no-explicit-any

/**
 * Memory for the Vercel AI SDK: `wrapLanguageModel({ model, middleware: engramMemory(engram.session("trip", { user_id })) })`.
 *
 * The model gets what is remembered, and the turns of the session that come before its prompt. What is new in the prompt is written
 * before the call, so that it is kept if the call fails or is aborted; the answer is written when it is complete.
 */

import { appendMerging, type ChatMessage, fromStored, textOf, toChatMessages, toPromptMessages } from "./ai_sdk_messages.ts";
import { type Overlap, overlapOf } from "./ai_sdk_overlap.ts";
import { checkOptions, checkSession, checkType } from "./arguments.ts";
import { DeniedError, NotFoundError } from "./errors.ts";
import { CONTEXT_OPTIONS, type ContextOptions, type Scope } from "./questions.ts";
import type { Session } from "./session.ts";
import type * as wire from "./wire.ts";

/** Stored messages that are read beyond the length of the prompt: answers that were replaced or edited away lie between. */
const EXTRA_MESSAGES = 50;

export interface MemoryOptions extends Pick<ContextOptions, "max_tokens" | "long_term_top_k" | "similarity_threshold"> {
  /** Which sessions memories come from: `user` if left out. */
  scope?: Scope;
  /** Called when memory fails; the model then works without it. If left out, its call fails. */
  onError?: (error: unknown) => void;
  /** Whether messages are written: true if left out. */
  writes?: boolean;
}

/** What `wrapLanguageModel` takes. */
export interface MemoryMiddleware {
  specificationVersion: any;
  transformParams(asked: { params: any }): Promise<any>;
  wrapGenerate(asked: { doGenerate: () => PromiseLike<any>; params: any }): Promise<any>;
  wrapStream(asked: { doStream: () => PromiseLike<any>; params: any }): Promise<any>;
}

/** One call of the model: the prompt as the program gave it, and its overlap with the session, unless reading that failed. */
interface ModelCall {
  prompt: any[];
  overlap: Overlap | undefined;
}

/** Return middleware that remembers a session, and what its user said in others. */
export function engramMemory(session: Session, options: MemoryOptions = {}): MemoryMiddleware {
  checkSession("engramMemory", session);
  const names = ["scope", "onError", "writes", ...CONTEXT_OPTIONS.filter((name) => name !== "format")];
  const { onError, writes = true, scope = "user", max_tokens = 2000, ...rest } = checkOptions("engramMemory", options, names);
  checkType("onError", onError, "function");
  checkType("writes", writes, "boolean");
  const contextOptions = { ...rest, scope, max_tokens };
  const calls = new WeakMap<object, ModelCall>();
  const guarded = <T>(work: Promise<T>) => onError ? work.catch((error) => void onError(error)) : work;

  /** Write what is new in the prompt, and return the function that writes the answer. */
  async function begin(params: any): Promise<(content: any[]) => Promise<void>> {
    if (!writes) return () => Promise.resolve();
    const call = calls.get(params);
    calls.delete(params); // other middleware may try the same parameters again, and the session has changed by then
    const { prompt, overlap } = call ?? { prompt: params.prompt, overlap: await guarded(readOverlap(session, params.prompt)) };
    const instructions = instructionsHash(prompt);
    const write = (messages: ChatMessage[]) =>
      guarded(session.addAll(messages.map((each) => ({ ...each, data: { instructions } }))));
    const { unstored, previousAnswer } = overlap ?? overlapOf(prompt.flatMap(toChatMessages), []);
    const pending = overlap && await write(unstored) ? [] : unstored;
    return async (content) => {
      const answer = toChatMessages({ role: "assistant", content });
      if (!await write([...pending, ...answer]) || !answer.length) return;
      // With other instructions the same messages were put to another use, such as finding a title: that replaces no answer.
      const replaced = previousAnswer.filter((message) => (message.data as any)?.instructions === instructions);
      const unlessDenied = (error: unknown) => error instanceof DeniedError || Promise.reject(error); // then both answers stay
      await guarded(Promise.all(replaced.map((message) => session.forget(message.id).catch(unlessDenied))));
    };
  }

  return {
    specificationVersion: "v3",

    async transformParams({ params }) {
      const recalled = await guarded(recall(session, params.prompt, contextOptions));
      const transformed = recalled ? { ...params, prompt: recalled.prompt } : params;
      calls.set(transformed, { prompt: params.prompt, overlap: recalled?.overlap });
      return transformed;
    },

    async wrapGenerate({ doGenerate, params }) {
      const finish = await begin(params);
      const result = await doGenerate();
      await finish(isFailure(result) ? [] : result.content);
      return result;
    },

    async wrapStream({ doStream, params }) {
      const finish = await begin(params);
      const { stream, ...others } = await doStream();
      return {
        stream: stream.pipeThrough(collected((content) => finish(params.abortSignal?.aborted ? [] : content))),
        ...others,
      };
    },
  };
}

/** Return the prompt with what is remembered, and with the turns of the context that come before it. */
async function recall(session: Session, prompt: any[], options: ContextOptions): Promise<{ prompt: any[]; overlap: Overlap }> {
  const query = textOf(prompt.filter((message) => message.role === "user").at(-1)?.content);
  const { system, sections } = await session.context(query || undefined, { ...options, format: "anthropic" });
  const items = sections.find((section) => section.name === "conversation")?.items ?? [];
  const overlap = await readOverlap(session, prompt, items);
  const turns = overlap.earlier.flatMap((message) => {
    const item = items.find(({ id }) => id === message.id);
    return item ? [fromStored(shortened(message, item))] : [];
  });
  return { prompt: withMemory(prompt, system, toPromptMessages(turns)), overlap };
}

/** Compare the prompt with the latest messages, and with `items` of a context, which may include the first of a long session. */
async function readOverlap(session: Session, prompt: any[], items: readonly wire.Item[] = []): Promise<Overlap> {
  const messages = prompt.flatMap(toChatMessages);
  const latest = await session.latest(Math.max(messages.length, items.length) + EXTRA_MESSAGES);
  const older = items.filter((item) => item.index <= (latest[0]?.index ?? 0) && !latest.some(({ id }) => id === item.id));
  const unlessErased = (error: unknown) => error instanceof NotFoundError ? [] : Promise.reject(error);
  const fetched = await Promise.all(older.map((item) => session.message(item.id).catch(unlessErased)));
  return overlapOf(messages, [...fetched.flat(), ...latest]);
}

/** Return a message with as much of its text as the context had tokens for. */
function shortened(message: wire.MessageView, { tokens, left_out_tokens }: wire.Item): wire.MessageView {
  if (!left_out_tokens) return message;
  const characters = [...message.content];
  const half = Math.floor(characters.length * tokens / (tokens + left_out_tokens) / 2);
  const content = `${characters.slice(0, half).join("")} […] ${characters.slice(characters.length - half).join("")}`;
  return { ...message, content };
}

/** The memory joins the last leading system message: some chat templates refuse a second one. */
function withMemory(prompt: any[], memory: string | null | undefined, turns: any[]): any[] {
  const system = leadingSystem(prompt);
  const [first, ...others] = prompt.slice(system.length);
  if (memory) {
    const last = system.pop();
    system.push(last ? { ...last, content: `${last.content}\n\n${memory}` } : { role: "system", content: memory });
  }
  const fromUser = turns.slice(Math.max(0, turns.findIndex((turn) => turn.role === "user")));
  return [...system, ...(first ? appendMerging(fromUser, first) : fromUser), ...others];
}

function leadingSystem(prompt: any[]): any[] {
  const end = prompt.findIndex((message) => message.role !== "system");
  return end < 0 ? [...prompt] : prompt.slice(0, end);
}

/** Return the FNV-1a hash of the program's system messages. */
function instructionsHash(prompt: any[]): number {
  let hash = 0x811c9dc5;
  for (const character of leadingSystem(prompt).map((message) => message.content).join("\n")) {
    hash = Math.imul(hash ^ character.codePointAt(0)!, 0x01000193);
  }
  return hash >>> 0;
}

/** Return whether a result, or a part of a stream, says that the answer broke off. Since version 6 the reason is an object. */
function isFailure({ type, finishReason }: any): boolean {
  return type === "error" || (finishReason?.unified ?? finishReason) === "error";
}

/** Return a stream that passes all parts on, and gives the text and the tool calls to `done` at the end; nothing after an error. */
function collected(done: (content: any[]) => Promise<void>): TransformStream {
  const calls: any[] = [];
  let text = "";
  let hasFailed = false;
  return new TransformStream({
    transform(part: any, controller) {
      if (part.type === "text-delta") text += part.delta;
      if (part.type === "tool-call") calls.push(part);
      hasFailed ||= isFailure(part);
      controller.enqueue(part);
    },
    // Awaited, because an edge worker may end with the stream.
    flush: () => done(hasFailed ? [] : [{ type: "text", text }, ...calls]),
  });
}
