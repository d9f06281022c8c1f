/**
 * A model of the AI SDK that gets a session's prompt in place of its messages.
 *
 * Look-ups happen within one call of the SDK, which never sees the tool. So they need no `stopWhen`, and do not reach the browser.
 * A step's `usage` includes them, and a stream also has the words before one.
 */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { describeType } from "../arguments.ts";
import { InvalidError } from "../errors.ts";
import { type ChatMessage, isAnswer, isStoppedReason, markStopped } from "../frameworks/messages.ts";
import {
  checkChat,
  checkMemoryOptions,
  isLookUp,
  type ModelPrompt,
  PromptedChat,
  type WithMemoryOptions,
} from "../frameworks/prompted_chat.ts";
import { dropClaudeThinking } from "../frameworks/replies.ts";
import { addUsage } from "../frameworks/usage.ts";
import { sleep } from "../http.ts";
import type { Session } from "../session.ts";
import { type ChatRequest, findUserWords, readChatRequest } from "./chat_request.ts";
import { Converter, type LanguageModel } from "./converter.ts";
import { isFailure } from "./parts.ts";
import { StreamedReply, TEXT_EVENT } from "./streamed_reply.ts";

/** The SDK's own, for the first call of a stream. It cannot repeat a later one. */
const RETRY_DELAYS_MS = [2000, 4000];

const UNFINISHED_STREAMS_MAX = 10_000;

/** The ids of the messages after which a stream of this process has begun and not ended. The app's copy of such an answer is a part. */
const unfinishedStreams = new Set<string>();

export interface AiSdkOptions extends WithMemoryOptions {
  /** The body of a request from `useChat`. It tells the user's words from what the app adds, and an edit from a new message. */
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
  const { chatRequest, ...chatOptions } = checkMemoryOptions(options, "chatRequest");
  const page = chatRequest === undefined ? undefined : readChatRequest(chatRequest);
  let intent = page?.intent;

  function finishReply(reply: ChatMessage, followsId?: string): ChatMessage {
    const isStopped = page?.isStopped(reply) || (followsId !== undefined && unfinishedStreams.has(session.id + followsId));
    return isAnswer(reply) && isStopped ? markStopped(reply) : dropClaudeThinking(reply);
  }

  async function beginCall(params: any): Promise<Call> {
    const converter = new Converter(model, params, chatOptions.cache_markers);
    const { messages, additions } = page ? findUserWords(page, converter.messages) : { ...converter, additions: [] };
    const { tools, isForClaude } = converter;
    const signal = params.abortSignal;
    const chat = new PromptedChat(session, chatOptions, {
      messages,
      additions,
      tools,
      isForClaude,
      signal,
      intent,
      finishReply,
    });
    try {
      const prompt = await chat.readPrompt();
      return { model, converter, chat, prompt, signal, sessionId: session.id, isJson: params.responseFormat?.type === "json" };
    } finally {
      if (intent && (chat.isStored || chat.isKept)) intent = "new"; // a retry or a later step must not rewind again
    }
  }

  const { specificationVersion, provider, modelId, supportedUrls } = model;
  return {
    specificationVersion,
    provider,
    modelId,
    supportedUrls,
    doGenerate: async (params: any) => await generate(await beginCall(params)),
    doStream: async (params: any) => await stream(await beginCall(params)),
  };
}

/** One call of the SDK. */
interface Call {
  model: LanguageModel;
  converter: Converter;
  chat: PromptedChat;
  /** The first one; undefined if the model gets the app's own messages. */
  prompt: ModelPrompt | undefined;
  sessionId: string;
  /** The app parses the text as JSON. */
  isJson: boolean;
  signal?: AbortSignal;
}

/** Return the message for a model's reply, with a mark if `end` says that it was cut off. */
function encodeReply(converter: Converter, content: readonly any[], { finishReason }: any): ChatMessage | undefined {
  const reply = converter.encodeReply(content);
  return reply && isStoppedReason(finishReason?.unified ?? finishReason) ? markStopped(reply) : reply;
}

async function generate({ model, converter, chat, prompt }: Call): Promise<any> {
  const earlierParts: any[] = [];
  let usage;
  while (true) {
    const result = await model.doGenerate(converter.buildParams(prompt));
    usage = addUsage(usage, result.usage);
    const content = result.content.filter((part: any) => !isLookUp(part.toolName, prompt));
    if (isFailure(result) || !await chat.addReply(encodeReply(converter, result.content, result), prompt)) {
      return { ...result, usage, content: [...earlierParts, ...content] };
    }
    earlierParts.push(...content.filter((part: any) => part.type !== "text")); // as with any tool, `text` is the last step's
    prompt = await chat.readPrompt();
  }
}

/**
 * The reply is read at its own pace, so it is stored also if nobody reads this stream. The SDK cancels the stream when its last
 * reader leaves; then the reply so far is stored as stopped.
 */
async function stream(call: Call): Promise<any> {
  const { prompt } = call;
  const first = await call.model.doStream(call.converter.buildParams(prompt));
  const relay = new Relay(call);
  const start = (controller: ReadableStreamDefaultController) => void relay.run(controller, prompt, first.stream);
  return { ...first, stream: new ReadableStream({ start, cancel: (reason) => relay.cancel(reason) }) };
}

/** Return a `send` that leaves out a reply's text unless that begins as JSON does: words before a look-up would break the object. */
function dropProse(send: (part: any) => void): (part: any) => void {
  let start: string | undefined;
  return (part) => {
    if (part.type === "text-delta") start ??= part.delta.trimStart()[0];
    if (part.type !== "text-delta" || "{[`".includes(start ?? "{")) send(part);
  };
}

/** Passes on the streams of a model's calls as one. */
class Relay {
  #call: Call;
  #reader: ReadableStreamDefaultReader | undefined;
  #isCancelled = false;
  #callCount = 0;
  /** What the next text begins with. */
  #separator = "";

  constructor(call: Call) {
    this.#call = call;
  }

  async run(
    controller: ReadableStreamDefaultController,
    prompt: ModelPrompt | undefined,
    stream: ReadableStream,
  ): Promise<void> {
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

  async #relayCalls(send: (part: any) => void, prompt: ModelPrompt | undefined, stream: ReadableStream): Promise<void> {
    const { chat, converter, sessionId, isJson } = this.#call;
    let usage;
    while (true) {
      const streamKey = sessionId + chat.lastId;
      if (chat.isStored) unfinishedStreams.add(streamKey);
      if (unfinishedStreams.size > UNFINISHED_STREAMS_MAX) unfinishedStreams.delete(unfinishedStreams.values().next().value!);
      const reply = await this.#relayReply(isJson && prompt?.tool ? dropProse(send) : send, prompt, stream);
      if (!reply.finish) return;
      if (!reply.hasFailed) unfinishedStreams.delete(streamKey);
      usage = addUsage(usage, reply.finish.usage);
      const isLookingUp = !reply.hasFailed && await chat.addReply(encodeReply(converter, reply.content, reply.finish), prompt);
      if (!isLookingUp || this.#isCancelled) return send({ ...reply.finish, usage });
      if (reply.text) this.#separator = "\n\n";
      prompt = await chat.readPrompt();
      stream = await this.#callAgain(prompt);
    }
  }

  /** Pass on a reply without its look-ups and its end. */
  async #relayReply(
    send: (part: any) => void,
    prompt: ModelPrompt | undefined,
    stream: ReadableStream,
  ): Promise<StreamedReply> {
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
      if (!reply.finish && !reply.hasFailed && reply.text.trim()) {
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

  async #callAgain(prompt: ModelPrompt | undefined): Promise<ReadableStream> {
    const { model, converter } = this.#call;
    for (let attempt = 0;; attempt++) {
      try {
        return (await model.doStream(converter.buildParams(prompt))).stream;
      } catch (error) {
        if (!(error as any)?.isRetryable || attempt === RETRY_DELAYS_MS.length) throw error;
      }
      await sleep(RETRY_DELAYS_MS[attempt]!, this.#call.signal);
    }
  }
}
