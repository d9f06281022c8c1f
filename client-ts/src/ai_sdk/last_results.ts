/** Stores the results of tools that no call of the model follows, so that `withMemory` does not see them. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { Attachments } from "../frameworks/attachments.ts";
import { buildToolCall } from "../frameworks/messages.ts";
import { checkChat, checkMemoryOptions, PromptedChat, type WithMemoryOptions } from "../frameworks/prompted_chat.ts";
import type { Session } from "../session.ts";
import { encodeResult } from "./parts.ts";

interface FinishedRun {
  steps: readonly { response: { messages: readonly any[] } }[];
}

/** Return an `onFinish` for a run that may end with results: at its `stopWhen`, or because another tool waits for an approval. */
export function storeLastResults(
  session: Session,
  options: Pick<WithMemoryOptions, "onError"> = {},
): (run: FinishedRun) => Promise<void> {
  checkChat(session);
  options = checkMemoryOptions(options);
  return async ({ steps }) => {
    const last = steps.at(-1)?.response.messages.at(-1);
    const results = last?.role === "tool" ? last.content.filter((part: any) => part.type === "tool-result") : [];
    if (!results.length) return;
    const tool_calls = results.map((result: any) => buildToolCall(result.toolCallId, result.toolName, {}));
    const messages = [
      { role: "assistant", content: null, tool_calls }, // only finds the stored reply
      ...results.map((result: any) => encodeResult(result, new Attachments())),
    ];
    await new PromptedChat(session, options, { messages, tools: [], isForClaude: false }).addNewReplies();
  };
}
