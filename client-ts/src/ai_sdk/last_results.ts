/** Stores the results of tools that no call of the model follows, so that `withMemory` does not see them. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { Attachments } from "../frameworks/attachments.ts";
import { buildToolCall, type ChatMessage, isStoppedReason, markStopped } from "../frameworks/messages.ts";
import { checkChat, checkMemoryOptions, PromptedChat, type WithMemoryOptions } from "../frameworks/prompted_chat.ts";
import { encodeReply } from "../frameworks/replies.ts";
import type { Session } from "../session.ts";
import { encodeResult, readPart } from "./parts.ts";

interface Step {
  text: string;
  finishReason: string;
  response: { messages: readonly any[] };
  experimental_steeringMessages?: readonly any[];
}

/**
 * Return an `onFinish` for a run that may end with results: at its `stopWhen`, or because another tool waits for an approval. It also
 * stores what the user has added to the running loop, which `withMemory` cannot tell from the app's own additions.
 */
export function storeLastResults(
  session: Session,
  options: Pick<WithMemoryOptions, "onError"> = {},
): (run: { steps: readonly Step[] }) => Promise<void> {
  checkChat(session);
  options = checkMemoryOptions(options);
  return async ({ steps }) => {
    const steered = steps.findIndex((step) => step.experimental_steeringMessages);
    // The step before only finds the place in the session.
    const messages = steps.slice(steered < 0 ? -1 : Math.max(0, steered - 1)).flatMap(encodeStep);
    const chat = new PromptedChat(session, options, { messages, tools: [], isForClaude: false });
    if (steered >= 0) await chat.addNewMessages();
    else if (messages.at(-1)?.role === "tool") await chat.addNewReplies();
  };
}

function encodeStep({ text, finishReason, response, experimental_steeringMessages = [] }: Step): ChatMessage[] {
  const attachments = new Attachments<any>();
  const parts = response.messages.flatMap((message) => message.content);
  const calls = parts.filter((part) => part.type === "tool-call" && !part.providerExecuted);
  const results = response.messages.filter(({ role }) => role === "tool").flatMap((message) => message.content);
  const replyParts = calls.map((call) => ({ call: buildToolCall(call.toolCallId, call.toolName, call.input) }));
  const reply = encodeReply([{ text }, ...replyParts], false);
  return [
    ...experimental_steeringMessages.map(({ content }) => (
      { role: "user", content: typeof content === "string" ? content : attachments.encode(content, readPart) }
    )),
    ...reply ? [isStoppedReason(finishReason) ? markStopped(reply) : reply] : [],
    ...results.filter((part) => part.type === "tool-result").map((result) => encodeResult(result, attachments)),
  ];
}
