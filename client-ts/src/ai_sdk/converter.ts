/** Converts the parameters of one call of the AI SDK to engram's messages, and a prompt to such parameters. Pure. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { InvalidError } from "../errors.ts";
import { type Attachment, Attachments, decodePart } from "../frameworks/attachments.ts";
import { isClaude, type Turn, type TurnPart } from "../frameworks/cache_markers.ts";
import { buildMatchKey, buildToolCall, type ChatMessage, isQuestion, parseToolArguments } from "../frameworks/messages.ts";
import type { ModelCall, ModelPrompt } from "../frameworks/prompted_chat.ts";
import { decodeReply, encodeReply, isSignedByClaude, type ReplyPart } from "../frameworks/replies.ts";
import { encodeResult, readPart } from "./parts.ts";

/** What is needed of a provider's model. */
export interface LanguageModel {
  readonly specificationVersion: string;
  readonly provider: string;
  readonly modelId: string;
  readonly supportedUrls: unknown;
  doGenerate(params: any): PromiseLike<any>;
  doStream(params: any): PromiseLike<any>;
}

/** Bedrock refuses cache markers for some of them. */
const OLD_CLAUDE = /claude-(?:instant|v2|3-)/i;

const PROFILE_ARN_PART = ":application-inference-profile/";

export class Converter implements ModelCall {
  readonly messages: ChatMessage[];
  readonly tools: ModelCall["tools"];
  readonly isForClaude: boolean;
  #model: LanguageModel;
  #params: any;
  #attachments = new Attachments<any>();
  /** The SDK's results by the keys of their messages: a provider wants its own tool's as JSON, and an error as one. */
  #results = new Map<string, any>();

  /** `wantsMarkers`: the app has asked for cache markers. Behind a Bedrock profile, whose name tells of no model, it means Claude's. */
  constructor(model: LanguageModel, params: any, wantsMarkers = false) {
    const { conversation, previousResponseId } = params.providerOptions?.openai ?? {};
    if (conversation || previousResponseId) {
      throw new InvalidError("withMemory sends the chat itself: leave out conversation and previousResponseId");
    }
    this.#model = model;
    this.#params = params;
    this.isForClaude = isClaude(model.provider, model.modelId) || (wantsMarkers && model.modelId.includes(PROFILE_ARN_PART));
    this.tools = params.tools?.filter((tool: any) => tool.type === "function") ?? [];
    this.messages = params.prompt.flatMap((message: any) => this.#encodeMessage(message));
  }

  /** Return the message for a model's reply, or for its copy in a prompt. */
  encodeReply(content: readonly any[]): ChatMessage | undefined {
    return encodeReply(content.flatMap(readReplyPart), this.isForClaude);
  }

  /** Return the call's parameters with a prompt in place of its messages, if there is one. */
  buildParams(prompt: ModelPrompt | undefined): any {
    if (!prompt) return { ...this.#params, prompt: this.#params.prompt.flatMap(dropSignedThinking) };
    const { turns, hasMarkers, tool } = prompt;
    const params = { ...this.#params, prompt: this.#decodeTurns(turns) };
    if (tool) {
      const { parameters: inputSchema, ...named } = tool;
      params.tools = [{ type: "function", ...named, inputSchema }, ...params.tools ?? []];
    }
    if (hasMarkers && !this.isForClaude) {
      const { openai, ...others } = params.providerOptions ?? {};
      const promptCacheOptions = { mode: "explicit", ...openai?.promptCacheOptions };
      params.providerOptions = { ...others, openai: { ...openai, promptCacheOptions } };
    }
    return params;
  }

  #encodeMessage({ role, content }: any): ChatMessage[] {
    if (role === "system") return [{ role, content }];
    if (role === "tool") return content.map((part: any) => this.#encodeResult(part));
    if (role === "assistant") return [this.encodeReply(content) ?? []].flat();
    return [{ role, content: this.#attachments.encode(content, readPart) }];
  }

  #encodeResult(result: any): ChatMessage {
    if (result.type !== "tool-result") {
      throw new InvalidError(
        "withMemory cannot pass on the approval of a tool that the provider runs: run the tool in your app",
      );
    }
    const message = encodeResult(result, this.#attachments);
    if (message.data) this.#results.set(buildMatchKey(message), result.output);
    return message;
  }

  #decodeTurns(turns: readonly Turn[]): any[] {
    const lastQuestion = turns.findLastIndex(isQuestion);
    const toolNames = new Map<string, string>();
    const prompt: any[] = [];
    for (const [position, turn] of turns.entries()) {
      if (turn.role === "system") {
        prompt.push(...this.#decodeSystem(turn));
      } else if (turn.role === "user") {
        prompt.push({ role: "user", content: turn.content.map((part) => this.#mark(this.#decodePart(part), part)) });
      } else if (turn.role === "assistant") {
        for (const call of turn.tool_calls ?? []) toolNames.set(call.id, call.function.name);
        const parts = decodeReply(turn, position > lastQuestion).map(buildReplyPart);
        prompt.push({ role: "assistant", content: [...parts.slice(0, -1), this.#mark(parts.at(-1), turn.content.at(-1))] });
      } else {
        const result = this.#decodeResult(turn, toolNames.get(turn.tool_call_id!));
        if (prompt.at(-1).role === "tool") prompt.at(-1).content.push(result);
        else prompt.push({ role: "tool", content: [result] });
      }
    }
    return prompt;
  }

  #decodeSystem(turn: Turn): any[] {
    const { providerOptions } = this.#params.prompt.filter((message: any) => message.role === "system").at(-1) ?? {};
    return turn.content.map((part, position) =>
      this.#mark({ role: "system", content: decodePart(part), ...(position ? {} : { providerOptions }) }, part)
    );
  }

  #decodeResult(turn: Turn, toolName: string | undefined): any {
    const parts = turn.content.map((part) => this.#decodePart(part));
    const output = parts.every((part) => part.type === "text")
      ? this.#results.get(buildMatchKey(turn)) ?? { type: "text", value: parts.map((part) => part.text).join("\n\n") }
      : { type: "content", value: parts.map((part) => this.#toResultPart(part)) };
    return this.#mark({ type: "tool-result", toolCallId: turn.tool_call_id, toolName, output }, turn.content.at(-1));
  }

  #decodePart(part: TurnPart): any {
    const original = this.#attachments.findOriginal(part);
    if (original) return original;
    const value = decodePart(part);
    return typeof value === "string" ? { type: "text", text: value } : this.#buildFilePart(value);
  }

  #buildFilePart({ mediaType, filename, data, url }: Attachment): any {
    const source = url ? { type: "url", url: new URL(url) } : { type: "data", data };
    const isTagged = !["v2", "v3"].includes(this.#model.specificationVersion);
    return { type: "file", mediaType, filename, data: isTagged ? source : source.url ?? source.data };
  }

  /** Before version 7, a result has other types of parts than a user's message. */
  #toResultPart(part: any): any {
    const { type, mediaType, data } = part;
    if (type !== "file" || data.type) return part;
    if (data instanceof URL) return { type: "text", text: data.href };
    if (this.#model.specificationVersion === "v2") return { type: "media", mediaType, data };
    return { ...part, type: mediaType.startsWith("image") ? "image-data" : "file-data" };
  }

  /** Return a part or a system message with a cache marker, if the prompt's part has one. Providers ignore each other's. */
  #mark(target: any, part: TurnPart | undefined): any {
    if (!part?.isMarked) return target;
    const providerOptions = { ...target.providerOptions };
    for (const [provider, marker] of Object.entries(this.#buildMarkers())) {
      providerOptions[provider] = { ...marker, ...providerOptions[provider] };
    }
    return { ...target, providerOptions };
  }

  #buildMarkers(): Record<string, object> {
    if (!this.isForClaude) return { openai: { promptCacheBreakpoint: { mode: "explicit" } } };
    // Claude refuses a marker that lasts longer than an earlier one, so these last as long as the app's.
    const holders = [this.#params, ...this.#params.prompt];
    const cacheControl = holders.map((each) => each.providerOptions?.anthropic?.cacheControl).find(Boolean);
    const anthropic = { cacheControl: cacheControl ?? { type: "ephemeral" } };
    return OLD_CLAUDE.test(this.#model.modelId) ? { anthropic } : { anthropic, bedrock: { cachePoint: { type: "default" } } };
  }
}

/** Claude's earlier thinking is bound to the prompts that it had then. */
function dropSignedThinking(message: any): any[] {
  if (message.role !== "assistant") return [message];
  const content = message.content.filter((part: any) => part.type !== "reasoning" || !isSignedByClaude(part));
  return content.length ? [{ ...message, content }] : [];
}

/** Read a part of a reply. A prompt's copy has `providerOptions` for `providerMetadata`, and `output` for `result`. */
function readReplyPart(part: any): ReplyPart[] {
  const { providerMetadata, providerOptions = providerMetadata, result, isError, ...rest } = part;
  const fields = providerOptions && { providerOptions };
  if (part.type === "text") return [{ text: part.text, fields }];
  if (part.type === "file") return [{ text: `\n[file not stored: ${part.mediaType}]\n` }];
  if (part.type === "tool-call" && !part.providerExecuted) {
    return [{ call: buildToolCall(part.toolCallId, part.toolName, part.input), fields }];
  }
  if (part.type === "tool-call" && typeof part.input === "string") rest.input = parseToolArguments(part.input);
  if (part.type === "tool-result") rest.output ??= { type: isError ? "error-json" : "json", value: result };
  return ["reasoning", "custom", "tool-call", "tool-result"].includes(part.type) ? [{ fields: { ...rest, ...fields } }] : [];
}

function buildReplyPart({ text, call, fields }: ReplyPart): any {
  if (text !== undefined) return { type: "text", text, ...fields };
  if (!call) return fields;
  const input = parseToolArguments(call.function.arguments);
  return { type: "tool-call", toolCallId: call.id, toolName: call.function.name, input, ...fields };
}
