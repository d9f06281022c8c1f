/** Converts one request of the OpenAI Agents SDK to engram's messages, and a prompt to such a request. Pure. */

// deno-lint-ignore-file no-explicit-any -- the SDK's items, without a dependency on it

import { InvalidError } from "../errors.ts";
import { type Attachment, Attachments, decodePart, formatFileUrl } from "../frameworks/attachments.ts";
import type { Turn, TurnPart } from "../frameworks/cache_markers.ts";
import { buildToolCall, type ChatMessage, extractText, isQuestion } from "../frameworks/messages.ts";
import type { ModelCall, ModelPrompt } from "../frameworks/prompted_chat.ts";
import { decodeReply, encodeReply, type ReplyPart } from "../frameworks/replies.ts";

export class Converter implements ModelCall {
  readonly messages: ChatMessage[];
  readonly tools: ModelCall["tools"];
  /** The SDK reaches Claude through a model of the AI SDK, which has its own `withMemory`. */
  readonly isForClaude = false;
  readonly signal: AbortSignal | undefined;
  #request: any;
  #attachments = new Attachments<any>();

  constructor(request: any) {
    checkRequest(request);
    this.#request = request;
    this.signal = request.signal;
    const { systemInstructions, input, tools, handoffs } = request;
    this.tools = [
      ...tools.filter((tool: any) => tool.type === "function"),
      ...handoffs.map((handoff: any) => ({ name: handoff.toolName, strict: handoff.strictJsonSchema })),
    ];
    const items = typeof input === "string" ? [{ role: "user", content: input }] : input;
    this.messages = [{ role: "system", content: systemInstructions ?? "" }, ...this.#encodeItems(items)];
  }

  /** Return the message for the items of a model's response. */
  encodeReply(items: readonly any[]): ChatMessage | undefined {
    return encodeReply(items.map(readReplyItem), this.isForClaude);
  }

  /** Return the request with a prompt in place of its instructions and input, if there is one. */
  buildRequest(prompt: ModelPrompt | undefined): any {
    if (!prompt) return this.#request;
    const { turns, hasMarkers, tool } = prompt;
    const { tools, modelSettings } = this.#request;
    const promptCacheOptions = { mode: "explicit", ...modelSettings.promptCacheOptions };
    return {
      ...this.#request,
      systemInstructions: extractText(turns.find((turn) => turn.role === "system")?.content) || undefined,
      input: this.#decodeTurns(turns.filter((turn) => turn.role !== "system")),
      tools: tool ? [{ type: "function", strict: false, ...tool }, ...tools] : tools,
      modelSettings: hasMarkers ? { ...modelSettings, promptCacheOptions } : modelSettings,
    };
  }

  /** The model's items between two others are one reply. */
  #encodeItems(items: readonly any[]): ChatMessage[] {
    const messages: (ChatMessage | undefined)[] = [];
    let reply: any[] = [];
    for (const item of items) {
      const isResult = item.type === "function_call_result";
      if (!isResult && !["user", "system"].includes(item.role)) {
        reply.push(item);
        continue;
      }
      const content = this.#attachments.encode([isResult ? item.output : item.content].flat(), readPart);
      const message = isResult ? { role: "tool", tool_call_id: item.callId, content } : { role: item.role, content };
      messages.push(this.encodeReply(reply), message);
      reply = [];
    }
    return [...messages, this.encodeReply(reply)].flatMap((message) => message ?? []);
  }

  #decodeTurns(turns: readonly Turn[]): any[] {
    const lastQuestion = turns.findLastIndex(isQuestion);
    const toolNames = new Map<string | undefined, string>();
    return turns.flatMap((turn, position) => {
      if (turn.role === "assistant") {
        for (const call of turn.tool_calls ?? []) toolNames.set(call.id, call.function.name);
        return decodeReply(turn, position > lastQuestion).map(buildReplyItem);
      }
      const parts = turn.content.map((part) => this.#decodePart(part));
      if (turn.role === "user") return [{ type: "message", role: "user", content: parts }];
      const isPlain = parts.every((part) => part.type === "input_text" && !part.promptCacheBreakpoint);
      const output = isPlain ? { type: "text", text: parts.map((part) => part.text).join("\n\n") } : parts;
      const callId = turn.tool_call_id;
      return [{ type: "function_call_result", callId, name: toolNames.get(callId), status: "completed", output }];
    });
  }

  #decodePart(part: TurnPart): any {
    const marker = part.isMarked ? { promptCacheBreakpoint: { mode: "explicit" } } : {};
    return { ...this.#attachments.findOriginal(part) ?? buildPart(decodePart(part)), ...marker };
  }
}

function checkRequest({ conversationId, previousResponseId, tools }: any): void {
  if (conversationId || previousResponseId) {
    throw new InvalidError("withMemory sends the chat itself: leave out conversationId and previousResponseId");
  }
  for (const { type, name, providerData } of tools) {
    const needsApproval = providerData?.type === "mcp" && providerData.require_approval !== "never";
    if (type === "function" || (type === "hosted_tool" && !needsApproval)) continue;
    throw new InvalidError(
      `withMemory cannot store the steps of the tool "${name}"; it takes functions, and hosted tools that need no approval`,
    );
  }
}

/** The runner has turned the pictures and files of a tool into parts like those of a user. */
function readPart(part: any): string | Attachment {
  if (typeof part === "string" || "text" in part) return part.text ?? part;
  if (part.transcript?.trim()) return part.transcript;
  const source = part.image ?? part.file;
  const url = typeof source === "string" ? source : source?.url;
  const mediaType = "image" in part ? "image/*" : part.type === "audio" ? "audio/*" : "application/pdf";
  if (url && !url.includes(":")) return { mediaType, filename: part.filename, data: url };
  return { mediaType, filename: part.filename ?? source?.id, url };
}

function buildPart(value: string | Attachment): object {
  if (typeof value === "string") return { type: "input_text", text: value };
  if (value.mediaType.startsWith("image")) return { type: "input_image", image: formatFileUrl(value) };
  return { type: "input_file", file: formatFileUrl(value), filename: value.filename };
}

function readReplyItem(item: any): ReplyPart {
  const { type, id, role, content, phase, callId, name, namespace, providerData } = item;
  if (type === "function_call") {
    // For Chat Completions, `providerData` repeats the call, which a prompt may shorten.
    const { function: _function, name: _name, arguments: _arguments, ...data } = providerData ?? {};
    return { call: buildToolCall(callId, name, item.arguments), fields: { id, namespace, providerData: data } };
  }
  if (role !== "assistant") return { fields: item };
  const texts = typeof content === "string"
    ? [content]
    : content.map((part: any) => part.text ?? part.refusal ?? part.transcript);
  return { text: texts.join(""), fields: { id, phase } };
}

function buildReplyItem({ text, call, fields }: ReplyPart): object {
  if (call) return { type: "function_call", callId: call.id, ...call.function, status: "completed", ...fields };
  if (text === undefined) return fields!;
  return { type: "message", role: "assistant", status: "completed", content: [{ type: "output_text", text }], ...fields };
}
