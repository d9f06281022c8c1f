// The types of the SDK differ from version to version; what is used here is the same in all of them since 5.
// deno-lint-ignore-file no-explicit-any

/**
 * A context for the AI SDK, where `withMemory` gives a prompt:
 * `wrapLanguageModel({ model, middleware: engramMemory(engram.session("trip", { user_id })) })`.
 *
 * The model gets what is remembered, and the turns of the session that come before its prompt. What is new in the prompt is written
 * before the call, so that it is kept if the call fails or is aborted; the answer is written when it is complete.
 */

import { checkOptions, checkType } from "../arguments.ts";
import { DeniedError, NotFoundError } from "../errors.ts";
import { type ChatMessage, extractText, fromStoredMessage } from "../frameworks/messages.ts";
import { CONTEXT_OPTIONS, type ContextOptions, type Scope } from "../search_context.ts";
import { checkSession, type Session } from "../session.ts";
import type * as wire from "../wire.ts";
import { appendMerging, toChatMessages, toPromptMessages } from "./middleware_messages.ts";
import { findOverlap, type Overlap } from "./middleware_overlap.ts";
import { isFailure } from "./parts.ts";

/** How many stored messages to read beyond the length of the prompt, to allow for replaced and edited answers in between. */
const EXTRA_MESSAGES = 50;

export interface MemoryOptions extends
  Pick<
    ContextOptions,
    "max_tokens" | "recall" | "max_matches" | "long_term_top_k" | "similarity_threshold" | "files" | "time_zone"
  > {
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
  transformParams(request: { params: any }): Promise<any>;
  wrapGenerate(request: { doGenerate: () => PromiseLike<any>; params: any }): Promise<any>;
  wrapStream(request: { doStream: () => PromiseLike<any>; params: any }): Promise<any>;
}

/** One call of the model: the prompt as the program gave it, and its overlap with the session, unless reading that failed. */
interface ModelCall {
  prompt: any[];
  overlap: Overlap | undefined;
}

/** Return middleware that stores a session, and adds memories to the system message. New programs use `withMemory`. */
export function engramMemory(session: Session, options: MemoryOptions = {}): MemoryMiddleware {
  checkSession("engramMemory", session);
  const names = ["scope", "onError", "writes", ...CONTEXT_OPTIONS.filter((name) => name !== "format")];
  const { onError, writes = true, scope = "user", max_tokens = 2000, ...rest } = checkOptions("engramMemory", options, names);
  checkType("onError", onError, "function");
  checkType("writes", writes, "boolean");
  const contextOptions = { ...rest, scope, max_tokens };
  const calls = new WeakMap<object, ModelCall>();
  const handleErrors = <T>(promise: Promise<T>) => onError ? promise.catch((error) => void onError(error)) : promise;

  /** Write what is new in the prompt, and return the function that writes the answer. */
  async function storePrompt(params: any): Promise<(content: any[]) => Promise<void>> {
    if (!writes) return () => Promise.resolve();
    const call = calls.get(params);
    calls.delete(params); // other middleware may try the same parameters again, and the session has changed by then
    const { prompt, overlap } = call ??
      { prompt: params.prompt, overlap: await handleErrors(readOverlap(session, params.prompt)) };
    const instructions = hashInstructions(prompt);
    const write = (messages: ChatMessage[]) =>
      handleErrors(session.addAll(messages.map((message) => ({ ...message, data: { instructions } }))));
    const { unstored, previousAnswer } = overlap ?? findOverlap(prompt.flatMap(toChatMessages), []);
    const pending = overlap && await write(unstored) ? [] : unstored;
    return async (content) => {
      const answer = toChatMessages({ role: "assistant", content });
      if (!await write([...pending, ...answer]) || !answer.length) return;
      // With other instructions the same messages were put to another use, such as finding a title: that replaces no answer.
      const replaced = previousAnswer.filter((message) => (message.data as any)?.instructions === instructions);
      const ignoreDenied = (error: unknown) => error instanceof DeniedError || Promise.reject(error); // then both answers stay
      await handleErrors(Promise.all(replaced.map((message) => session.forget(message.id).catch(ignoreDenied))));
    };
  }

  return {
    specificationVersion: "v3",

    async transformParams({ params }) {
      const recalled = await handleErrors(recallIntoPrompt(session, params.prompt, contextOptions));
      const transformed = recalled ? { ...params, prompt: recalled.prompt } : params;
      calls.set(transformed, { prompt: params.prompt, overlap: recalled?.overlap });
      return transformed;
    },

    async wrapGenerate({ doGenerate, params }) {
      const storeAnswer = await storePrompt(params);
      const result = await doGenerate();
      await storeAnswer(isFailure(result) ? [] : result.content);
      return result;
    },

    async wrapStream({ doStream, params }) {
      const storeAnswer = await storePrompt(params);
      const { stream, ...others } = await doStream();
      return {
        stream: stream.pipeThrough(collectStream((content) => storeAnswer(params.abortSignal?.aborted ? [] : content))),
        ...others,
      };
    },
  };
}

/** Return the prompt with memories added, and with the earlier turns of the context prepended. */
async function recallIntoPrompt(
  session: Session,
  prompt: any[],
  options: ContextOptions,
): Promise<{ prompt: any[]; overlap: Overlap }> {
  const query = extractText(prompt.filter((message) => message.role === "user").at(-1)?.content);
  const { system, sections } = await session.context(query || undefined, { ...options, format: "anthropic" });
  const items = sections.find((section) => section.name === "conversation")?.items ?? [];
  const overlap = await readOverlap(session, prompt, items);
  const turns = overlap.earlier.flatMap((message) => {
    const item = items.find(({ id }) => id === message.id);
    return item ? [fromStoredMessage(truncateMessage(message, item))] : [];
  });
  return { prompt: insertMemory(prompt, system, toPromptMessages(turns)), overlap };
}

/** Compare the prompt with the latest messages, and with `items` of a context, which may include the first of a long session. */
async function readOverlap(session: Session, prompt: any[], items: readonly wire.Item[] = []): Promise<Overlap> {
  const messages = prompt.flatMap(toChatMessages);
  const latest = await session.latest(Math.max(messages.length, items.length) + EXTRA_MESSAGES);
  const older = items.filter((item) => item.index <= (latest[0]?.index ?? 0) && !latest.some(({ id }) => id === item.id));
  const ignoreNotFound = (error: unknown) => error instanceof NotFoundError ? [] : Promise.reject(error);
  const fetched = await Promise.all(older.map((item) => session.message(item.id).catch(ignoreNotFound)));
  return findOverlap(messages, [...fetched.flat(), ...latest]);
}

/** Return a message with as much of its text as the context had tokens for. */
function truncateMessage(message: wire.MessageView, { tokens, left_out_tokens }: wire.Item): wire.MessageView {
  if (!left_out_tokens) return message;
  const characters = [...message.content];
  const half = Math.floor(characters.length * tokens / (tokens + left_out_tokens) / 2);
  const content = `${characters.slice(0, half).join("")} […] ${characters.slice(characters.length - half).join("")}`;
  return { ...message, content };
}

/** Add the memory to the last leading system message, because some chat templates reject a second one. */
function insertMemory(prompt: any[], memory: string | null | undefined, turns: any[]): any[] {
  const system = getLeadingSystemMessages(prompt);
  const [first, ...others] = prompt.slice(system.length);
  if (memory) {
    const last = system.pop();
    system.push(last ? { ...last, content: `${last.content}\n\n${memory}` } : { role: "system", content: memory });
  }
  const fromUser = turns.slice(Math.max(0, turns.findIndex((turn) => turn.role === "user")));
  return [...system, ...(first ? appendMerging(fromUser, first) : fromUser), ...others];
}

function getLeadingSystemMessages(prompt: any[]): any[] {
  const end = prompt.findIndex((message) => message.role !== "system");
  return end < 0 ? [...prompt] : prompt.slice(0, end);
}

/** Return the FNV-1a hash of the program's system messages. */
function hashInstructions(prompt: any[]): number {
  let hash = 0x811c9dc5;
  for (const character of getLeadingSystemMessages(prompt).map((message) => message.content).join("\n")) {
    hash = Math.imul(hash ^ character.codePointAt(0)!, 0x01000193);
  }
  return hash >>> 0;
}

/** Return a pass-through stream that calls `onComplete` at the end with the text and tool calls, or with nothing after an error. */
function collectStream(onComplete: (content: any[]) => Promise<void>): TransformStream {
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
    flush: () => onComplete(hasFailed ? [] : [{ type: "text", text }, ...calls]),
  });
}
