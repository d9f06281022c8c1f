/**
 * Chat history for LangChain.js, for `RunnableWithMessageHistory` and programs that keep one by hand:
 *
 *     import * as history from "@langchain/core/chat_history";
 *     import * as messages from "@langchain/core/messages";
 *
 *     engramHistory(engram.session("trip"), { ...history, ...messages });
 *
 * LangChain is passed in, not imported, so that this package does not depend on one version of it.
 */

// deno-lint-ignore-file no-explicit-any

import { checkNoExtraArguments, toArray } from "../arguments.ts";
import { formatValue } from "../call.ts";
import type { Drafted, Role } from "../message_batches.ts";
import { InvalidError } from "../errors.ts";
import { buildToolCall } from "../frameworks/messages.ts";
import { checkSession, type Session } from "../session.ts";
import type { MessageView } from "../wire.ts";

/** The message field that stores LangChain's original message. */
const ORIGINAL_FIELD = "langchain_js";

/** The role for each of LangChain's message types; all others are `assistant`. */
const ROLE_BY_TYPE: Record<string, Role> = { human: "user", system: "system", tool: "tool", function: "tool" };

/** What is needed of `@langchain/core`. */
export interface LangChain<History extends abstract new (...values: any[]) => any> {
  BaseListChatMessageHistory: History;
  mapStoredMessagesToChatMessages: (messages: any[]) => any[];
}

/** Return the messages of a session as a `BaseListChatMessageHistory`. */
export function engramHistory<History extends abstract new (...values: any[]) => any>(
  session: Session,
  langChain: LangChain<History>,
): InstanceType<History> {
  checkSession("engramHistory", session);
  for (const name of ["BaseListChatMessageHistory", "mapStoredMessagesToChatMessages"] as const) {
    if (typeof langChain?.[name] === "function") continue;
    throw new InvalidError(`engramHistory got no ${name}; its second argument takes it, from @langchain/core`);
  }
  const { BaseListChatMessageHistory, mapStoredMessagesToChatMessages } = langChain;
  const Base = BaseListChatMessageHistory as unknown as new () => object;
  class EngramHistory extends Base {
    lc_namespace = ["engram"];

    /** Return all messages, oldest first. */
    async getMessages(...extra: never[]): Promise<any[]> {
      checkNoExtraArguments("getMessages", extra);
      return mapStoredMessagesToChatMessages((await session.messages().all()).map(toLangChainMessage));
    }

    addMessage(message: any): Promise<void> {
      return this.addMessages([message]);
    }

    async addMessages(messages: any[]): Promise<void> {
      await session.addAll(toArray("messages", messages).map(toEngramMessage));
    }

    /** Erase all messages; pinned facts stay. */
    async clear(...extra: never[]): Promise<void> {
      checkNoExtraArguments("clear", extra);
      await session.clear();
    }
  }
  return new EngramHistory() as InstanceType<History>;
}

/** Return the engram message for one of LangChain's, with its tool calls in the format of Chat Completions. */
function toEngramMessage(message: any): Drafted {
  if (typeof message?.toDict !== "function") {
    throw new InvalidError(`a message is ${formatValue(message)}; it takes one of LangChain's, such as new HumanMessage("Hi")`);
  }
  const stored = withContent(message.toDict(), message);
  const text = message.text.trim() ? message.text : null;
  const role = ROLE_BY_TYPE[stored.type] ?? "assistant";
  const callsWithId = (message.tool_calls ?? []).filter((call: any) => call.id);
  const calls = callsWithId.map((call: any) => buildToolCall(call.id, call.name, call.args));
  const toolResult = message.tool_call_id ? { tool_call_id: message.tool_call_id, content: message.text } : {};
  return {
    role,
    content: text,
    ...(calls.length ? { tool_calls: calls } : toolResult),
    [ORIGINAL_FIELD]: stored,
    data: { carries: ORIGINAL_FIELD },
  };
}

/** Return a message as LangChain stores it; one that another program wrote has only a role and a text. */
function toLangChainMessage({ original, role, content }: MessageView): any {
  const stored = (original as Record<string, unknown> | undefined)?.[ORIGINAL_FIELD];
  if (stored) return withContent(stored);
  const type = { user: "human", system: "system", assistant: "ai", tool: "ai" }[role]; // a tool's would need the id of a call
  return { type, data: { content, role: undefined, name: undefined, tool_call_id: undefined } };
}

/**
 * Return a stored message with `content`. Of one made with `contentBlocks`, `toDict` writes `content_blocks` instead, which
 * LangChain does not read back. Without the `message` itself, these are the content: sessions have such messages.
 */
function withContent(stored: any, message?: any): any {
  const { content_blocks, ...data } = stored.data;
  if (!content_blocks) return stored;
  const version = data.content === undefined ? { output_version: "v1" } : {}; // tells LangChain that the content is blocks
  const content = message?.content ?? data.content ?? content_blocks;
  return { ...stored, data: { ...data, content, response_metadata: { ...version, ...data.response_metadata } } };
}
