/**
 * A model of the AI SDK that gets a session's prompt in place of its messages.
 *
 * Look-ups happen within one call of the SDK, which never sees the tool. So they need no `stopWhen`, and do not reach the browser.
 */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { checkOptions, describeType } from "../arguments.ts";
import { InvalidError } from "../errors.ts";
import { type ChatMessage, extractText, isQuestion } from "../frameworks/messages.ts";
import {
  checkChat,
  isLookUp,
  type ModelPrompt,
  OPTION_NAMES,
  PromptedChat,
  type WithMemoryOptions,
} from "../frameworks/prompted_chat.ts";
import { addUsage } from "../frameworks/usage.ts";
import type { Session } from "../session.ts";
import { Converter, type LanguageModel } from "./converter.ts";
import { isFailure } from "./parts.ts";
import { StreamedReply, TEXT_EVENT } from "./streamed_reply.ts";

/** The SDK's own, for the first call of a stream. It cannot repeat a later one. */
const RETRY_DELAYS_MS = [2000, 4000];

/** The body that `useChat` sends. */
export interface ChatRequest {
  messages: readonly { id: string; role: string }[];
  trigger?: string;
  messageId?: string;
}

export interface AiSdkOptions extends WithMemoryOptions {
  /** The body of a request from `useChat`. It tells when the user has edited a message or regenerates an answer. */
  chatRequest?: ChatRequest;
}

/** Return a model that stores its calls in `session`, and gets the session's prompt, with all that is remembered of the user. */
export function withMemory<Model extends LanguageModel>(
  model: Model,
  session: Session,
  options: AiSdkOptions = {},
): Pick<Model, keyof LanguageModel> {
  if (typeof model?.doGenerate !== "function") {
    throw new InvalidError(`withMemory got ${describeType(model)}; it takes a model, such as openai(name) or gateway(name)`);
  }
  checkChat(session);
  const { chatRequest, ...promptOptions } = checkOptions("withMemory", options, [...OPTION_NAMES, "chatRequest"]);
  if (chatRequest !== undefined && !Array.isArray(chatRequest?.messages)) {
    throw new InvalidError("chatRequest has no messages; it takes the body that useChat sends: await request.json()");
  }
  let mustRewind = chatRequest !== undefined && asksForRewind(chatRequest);

  async function beginCall(params: any): Promise<Call> {
    const converter = new Converter(model, params);
    if (chatRequest) copyQuestionIds(chatRequest, converter.messages);
    const chat = new PromptedChat(session, promptOptions, converter);
    if (mustRewind) await chat.replaceQuestion();
    mustRewind = false;
    await chat.addNewMessages(markStopped); // one that had ended would be stored
    return { model, converter, chat, signal: params.abortSignal };
  }

  const { specificationVersion, provider, modelId, supportedUrls } = model;
  return {
    specificationVersion,
    provider,
    modelId,
    supportedUrls,
    doGenerate: async (params: any) => await generate(await beginCall(params)),
    doStream: async (params: any) => await stream(await beginCall(params), chatRequest !== undefined),
  };
}

/** One call of the SDK. */
interface Call {
  model: LanguageModel;
  converter: Converter;
  chat: PromptedChat;
  signal?: AbortSignal;
}

function asksForRewind({ messages, trigger, messageId }: ChatRequest): boolean {
  return trigger === "regenerate-message" || (messageId !== undefined && messageId === messages.at(-1)?.id);
}

/** Give the user's messages their ids. If the app has added or left out some, only the last one is certain. */
function copyQuestionIds({ messages: sent }: ChatRequest, messages: readonly ChatMessage[]): void {
  const ids = sent.filter((message) => message.role === "user").map((message) => message.id);
  const questions = messages.filter(isQuestion);
  const count = ids.length === questions.length ? ids.length : Math.min(1, ids.length, questions.length);
  for (let offset = 1; offset <= count; offset++) questions.at(-offset)!.data = { source_id: ids.at(-offset) };
}

/** Half an answer must not pass for the whole: "Take 50" may have been about to become "Take 500 mg". */
function markStopped(answer: ChatMessage): ChatMessage {
  return { role: "assistant", content: `${extractText(answer.content).trimEnd()} [… stopped]` };
}

async function generate({ model, converter, chat, signal }: Call): Promise<any> {
  const earlierParts: any[] = [];
  let usage;
  while (true) {
    const prompt = await chat.readPrompt(signal);
    const result = await model.doGenerate(converter.buildParams(prompt));
    usage = addUsage(usage, result.usage);
    const content = result.content.filter((part: any) => !isLookUp(part.toolName, prompt));
    if (isFailure(result) || !await chat.addReply(converter.encodeReply(result.content), prompt)) {
      return { ...result, usage, content: [...earlierParts, ...content] };
    }
    earlierParts.push(...content.filter((part: any) => part.type !== "text")); // as with any tool, `text` is the last step's
  }
}

/** The reply is read to its end also if nobody reads this stream, so that it is stored. */
async function stream(call: Call, storesStopped: boolean): Promise<any> {
  const prompt = await call.chat.readPrompt(call.signal);
  const first = await call.model.doStream(call.converter.buildParams(prompt));
  const relay = new Relay(call, storesStopped);
  const start = (controller: ReadableStreamDefaultController) => void relay.run(controller, prompt, first.stream);
  return { ...first, stream: new ReadableStream({ start, cancel: (reason) => relay.cancel(reason) }) };
}

/** Passes on the streams of a model's calls as one. */
class Relay {
  #call: Call;
  #storesStopped: boolean;
  #reader: ReadableStreamDefaultReader | undefined;
  #isCancelled = false;
  #callCount = 0;
  /** What the next text begins with. */
  #separator = "";

  constructor(call: Call, storesStopped: boolean) {
    this.#call = call;
    this.#storesStopped = storesStopped;
  }

  async run(controller: ReadableStreamDefaultController, prompt: ModelPrompt, stream: ReadableStream): Promise<void> {
    const send = (part: any) => this.#isCancelled || controller.enqueue(part);
    try {
      await this.#relayCalls(send, prompt, stream);
    } catch (error) {
      if (this.#call.signal?.aborted) return controller.error(error);
      send({ type: "error", error });
    }
    if (!this.#isCancelled) controller.close();
  }

  async cancel(reason: unknown): Promise<void> {
    this.#isCancelled = true;
    await this.#reader?.cancel(reason).catch(() => {}); // it has failed already
  }

  async #relayCalls(send: (part: any) => void, prompt: ModelPrompt, stream: ReadableStream): Promise<void> {
    const { chat, converter, signal } = this.#call;
    let usage;
    while (true) {
      const reply = await this.#relayReply(send, prompt, stream);
      if (!reply.finish) return;
      usage = addUsage(usage, reply.finish.usage);
      const isLookingUp = !reply.hasFailed && await chat.addReply(converter.encodeReply(reply.content), prompt);
      if (!isLookingUp || this.#isCancelled) return send({ ...reply.finish, usage });
      if (reply.text) this.#separator = "\n\n";
      prompt = await chat.readPrompt(signal);
      stream = await this.#callAgain(prompt);
    }
  }

  /** Pass on a reply without its look-ups and its end. */
  async #relayReply(send: (part: any) => void, prompt: ModelPrompt, stream: ReadableStream): Promise<StreamedReply> {
    const reply = new StreamedReply();
    const lookUpIds = new Set<string>();
    const reader = stream.getReader();
    this.#reader = reader;
    this.#callCount++;
    try {
      for (let read = await reader.read(); !read.done; read = await reader.read()) {
        const part = read.value;
        const callId = part.type.startsWith("tool-") ? part.toolCallId ?? part.id : undefined;
        reply.add(part);
        if (isLookUp(part.toolName, prompt)) lookUpIds.add(callId);
        if (part.type !== "finish" && !lookUpIds.has(callId)) this.#sendPart(send, part);
      }
    } finally {
      const isStopped = !reply.finish && (this.#isCancelled || this.#call.signal?.aborted);
      if (isStopped && this.#storesStopped && reply.text.trim()) {
        await this.#call.chat.addReply(markStopped({ role: "assistant", content: reply.text }), prompt);
      }
    }
    return reply;
  }

  /** Each call of the model begins its stream anew, and may use the ids of the one before. */
  #sendPart(send: (part: any) => void, part: any): void {
    if (this.#callCount === 1) return send(part);
    if (part.type === "stream-start") return;
    if (!TEXT_EVENT.test(part.type)) return send(part);
    const renamed = { ...part, id: `${part.id}.${this.#callCount}` };
    if (part.type === "text-delta") {
      renamed.delta = this.#separator + part.delta;
      this.#separator = "";
    }
    send(renamed);
  }

  async #callAgain(prompt: ModelPrompt): Promise<ReadableStream> {
    const { model, converter } = this.#call;
    for (let attempt = 0;; attempt++) {
      try {
        return (await model.doStream(converter.buildParams(prompt))).stream;
      } catch (error) {
        if (!(error as any)?.isRetryable || attempt === RETRY_DELAYS_MS.length) throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAYS_MS[attempt]));
    }
  }
}
