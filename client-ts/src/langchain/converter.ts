/** Converts the messages of a LangChain agent to engram's, and a prompt to a request for its model. Pure. */

// deno-lint-ignore-file no-explicit-any -- LangChain's types, without a dependency on it

import { type Attachment, Attachments, decodePart, formatFileUrl } from "../frameworks/attachments.ts";
import { isClaude, type Turn, type TurnPart } from "../frameworks/cache_markers.ts";
import {
  buildToolCall,
  type ChatMessage,
  extractText,
  isQuestion,
  isStoppedReason,
  markStopped,
  parseToolArguments,
} from "../frameworks/messages.ts";
import type { ModelPrompt } from "../frameworks/prompted_chat.ts";
import { buildThinkingField, isSignedByClaude } from "../frameworks/replies.ts";
import { MEMORY_TOOL } from "../search_context.ts";

/** The classes of `langchain`'s messages. */
export type MessageClasses = Record<"AIMessage" | "HumanMessage" | "SystemMessage" | "ToolMessage", new (fields: any) => any>;

/** The form of a model's cache markers. */
export type MarkerForm = "anthropic" | "openai";

/** The agent's own copy of a look-up has an empty result, which would mislead its model. */
const NO_RESULT = "[the results of this tool are not available to this agent]";

const REASON_FIELDS = ["finish_reason", "finishReason", "stop_reason", "stopReason", "done_reason", "status"];

const TEXT_AND_CALL_TYPES = ["text", "tool_use", "tool_call", "input_json_delta"];

export class Converter {
  readonly messages: ChatMessage[];
  #classes: MessageClasses;
  #attachments = new Attachments<any>();
  /** By the id of their first call. They have what the format of a prompt lacks. */
  #replies = new Map<string, any>();
  #results = new Map<string | undefined, any>();

  constructor(classes: MessageClasses, messages: readonly any[]) {
    this.#classes = classes;
    this.messages = messages.flatMap((message) => this.#encodeMessage(message));
  }

  /** Return a request with a prompt in place of its messages. */
  buildRequest(request: any, { turns, hasMarkers }: ModelPrompt, form: MarkerForm): any {
    const marker = buildMarker(request, form);
    const lastQuestion = turns.findLastIndex(isQuestion);
    const messages = turns.map((turn, position) => this.#decodeTurn(turn, position > lastQuestion, marker));
    const systemMessage = turns[0]?.role === "system" ? messages.shift() : new this.#classes.SystemMessage("");
    const { cache_control: _atEnd, ...modelSettings } = request.modelSettings ?? {};
    if (!hasMarkers) return { ...request, systemMessage, messages };
    // LangChain can put no marker on a tool's result. Both providers can mark a request's end by themselves.
    const endsWithResult = turns.at(-1)?.role === "tool";
    if (form === "anthropic" && endsWithResult) Object.assign(modelSettings, marker);
    if (form === "openai" && !endsWithResult) modelSettings.promptCacheOptions ??= { mode: "explicit" };
    return { ...request, systemMessage, messages, modelSettings };
  }

  /** Return a request with the agent's own messages. Claude's earlier thinking is bound to the prompts that it had then. */
  buildPlainRequest(request: any): any {
    const lookUpIds = request.messages.flatMap((message: any) => message.tool_calls ?? [])
      .filter((call: any) => call.name === MEMORY_TOOL).map((call: any) => call.id);
    const messages = request.messages.map((message: any) => {
      const { content, tool_calls, tool_call_id } = message;
      if (lookUpIds.includes(tool_call_id) && !content) {
        return new this.#classes.ToolMessage({ content: NO_RESULT, tool_call_id });
      }
      const isSigned = message.type === "ai" && this.#isFromClaude(message) && listThinking(message).length > 0;
      return isSigned ? new this.#classes.AIMessage({ content: message.text, tool_calls }) : message;
    });
    return { ...request, messages };
  }

  #isFromClaude({ content, response_metadata: { model_provider, model_name, model } }: any): boolean {
    return isClaude(model_provider, model_name, model) || isSignedByClaude(content);
  }

  #encodeMessage(message: any): ChatMessage[] {
    const data = { source_id: message.id };
    if (message.type === "system") return [{ role: "system", content: message.text }];
    if (message.type === "ai") return this.#encodeReply(message);
    const content = this.#attachments.encode([message.content].flat(), readBlock);
    if (message.type !== "tool") return [{ role: "user", content, data }];
    this.#results.set(message.tool_call_id, message);
    return [{ role: "tool", tool_call_id: message.tool_call_id, content }];
  }

  #encodeReply(reply: any): ChatMessage[] {
    const words = reply.text || readOtherWords(reply);
    const message = { role: "assistant", content: words.trim() ? words : null, data: { source_id: reply.id } };
    const tool_calls = (reply.tool_calls ?? []).map((call: any) => buildToolCall(call.id, call.name, call.args));
    if (!tool_calls.length) return message.content ? [isStopped(reply) ? markStopped(message) : message] : [];
    this.#replies.set(tool_calls[0].id, reply);
    return [{
      ...message,
      tool_calls,
      ...buildThinkingField(listThinking(reply), this.#isFromClaude(reply)),
    }];
  }

  #decodeTurn(turn: Turn, isInOpenTurn: boolean, marker: object): any {
    const { AIMessage, HumanMessage, SystemMessage, ToolMessage } = this.#classes;
    if (turn.role === "tool") {
      const { name, status, additional_kwargs } = this.#results.get(turn.tool_call_id) ?? {};
      const content = this.#decodeContent(turn, undefined);
      return new ToolMessage({ content, tool_call_id: turn.tool_call_id, name, status, additional_kwargs });
    }
    const content = this.#decodeContent(turn, marker);
    if (turn.role !== "assistant") return new (turn.role === "system" ? SystemMessage : HumanMessage)({ content });
    const tool_calls = (turn.tool_calls ?? []).map(({ id, function: { name, arguments: text } }) => (
      { type: "tool_call", id, name, args: parseToolArguments(text) }
    ));
    return (isInOpenTurn && this.#findUnchanged(turn)) || new AIMessage({ content, tool_calls });
  }

  /** Return the agent's own copy of a reply, if the prompt has all of it, with its thinking. */
  #findUnchanged(turn: Turn): any {
    const reply = this.#replies.get(turn.tool_calls?.[0]?.id ?? "");
    return reply && summarizeReply(this.#encodeReply(reply)[0]!) === summarizeReply(turn) ? reply : undefined;
  }

  #decodeContent({ content }: Turn, marker: object | undefined): string | object[] {
    const blocks = content.map((part) => ({ ...this.#decodePart(part), ...(part.isMarked && marker) }));
    const isPlain = blocks.every((block) => Object.keys(block).join() === "type,text" && block.type === "text");
    return isPlain ? blocks.map((block) => block.text).join("\n\n") : blocks;
  }

  #decodePart(part: TurnPart): any {
    const { cache_control: _own, prompt_cache_breakpoint: _other, ...original } = this.#attachments.findOriginal(part) ?? {};
    if (original.type) return original;
    const value = decodePart(part);
    if (typeof value === "string") return { type: "text", text: value };
    const { mediaType: mimeType, filename, data } = value;
    if (mimeType.startsWith("image")) return { type: "image_url", image_url: { url: formatFileUrl(value) } };
    return { type: "file", mimeType, data, metadata: { filename } };
  }
}

/** Claude refuses a marker that lasts longer than an earlier one, so these last as long as the app's. */
function buildMarker({ modelSettings, systemMessage }: any, form: MarkerForm): object {
  if (form === "openai") return { prompt_cache_breakpoint: { mode: "explicit" } };
  const holders = [modelSettings, systemMessage.content].flat();
  return { cache_control: holders.map((each) => each?.cache_control).find(Boolean) ?? { type: "ephemeral" } };
}

/** Return the text or the file of a standard block, or of one in a provider's own form. */
function readBlock(block: any): string | Attachment {
  if (typeof block === "string" || typeof block.text === "string") return block.text ?? block;
  const { type, source = {}, file = {}, image_url, metadata } = block;
  if (source.type === "text") return source.data;
  const mediaType = block.mimeType ?? block.mime_type ?? source.media_type ??
    (type?.includes("image") ? "image/*" : type ?? "");
  const url = image_url?.url ?? image_url ?? block.url ?? source.url ?? file.file_data ?? block.file_data;
  const filename = metadata?.filename ?? file.filename ?? block.filename ?? block.fileId ?? block.title;
  return { mediaType, filename, url, data: block.data ?? source.data };
}

/** Each provider has its own field for the reason. A stream of OpenAI or Anthropic that has none has broken off. */
function isStopped({ response_metadata: metadata, additional_kwargs }: any): boolean {
  const reasons = REASON_FIELDS.flatMap((name) => metadata[name] ?? additional_kwargs[name] ?? []);
  return reasons.length ? reasons.some(isStoppedReason) : ["openai", "anthropic"].includes(metadata.model_provider);
}

/** Return a refusal or a transcript, which LangChain does not count as text. */
function readOtherWords({ content, additional_kwargs }: any): string {
  const holders = [additional_kwargs, additional_kwargs.audio, ...(Array.isArray(content) ? content : [])];
  const words = holders.map((each) => each?.refusal ?? each?.transcript).filter((each) => typeof each === "string");
  return [...new Set(words)].join("\n");
}

/** Return what a reply has besides its words and calls, for the node to count. */
function listThinking({ content, additional_kwargs: { reasoning, reasoning_content } }: any): object[] {
  const blocks = typeof content === "string" ? [] : content.filter((block: any) => !TEXT_AND_CALL_TYPES.includes(block.type));
  const fields = [reasoning, reasoning_content].filter(Boolean);
  return [...blocks, ...fields].map((block) => ({ type: "thinking", block }));
}

function summarizeReply({ content, tool_calls = [], thinking_blocks, reasoning_items }: ChatMessage): string {
  const calls = tool_calls.map((call) => [call.id, call.function.arguments]);
  return JSON.stringify([extractText(content), calls, (thinking_blocks ?? reasoning_items)?.length]);
}
