/**
 * A model of the OpenAI Agents SDK that gets a session's prompt in place of the run's input.
 *
 * Look-ups happen within one turn of the runner, which never sees the tool. The SDK's filter of a model's input could add no tool.
 */

// deno-lint-ignore-file no-explicit-any -- the SDK's types, without a dependency on it

import { describeType } from "../arguments.ts";
import { InvalidError } from "../errors.ts";
import { type ChatMessage, isStoppedReason, markStopped } from "../frameworks/messages.ts";
import {
  checkChat,
  checkMemoryOptions,
  isLookUp,
  type ModelPrompt,
  PromptedChat,
  type WithMemoryOptions,
} from "../frameworks/prompted_chat.ts";
import { addUsage } from "../frameworks/usage.ts";
import type { Session } from "../session.ts";
import { Converter } from "./converter.ts";

/** The SDK's `Model`. */
export interface AgentModel {
  getResponse(request: any): Promise<any>;
  getStreamedResponse(request: any): AsyncIterable<any>;
  getRetryAdvice?(request: any): any;
}

/** Return a model that stores its calls in `session`, and gets the session's prompt, with all that is remembered of the user. */
export function withMemory(model: AgentModel, session: Session, options: WithMemoryOptions = {}): AgentModel {
  if (typeof model?.getResponse !== "function") {
    throw new InvalidError(
      `withMemory got ${describeType(model)}; it takes a model: await new OpenAIProvider().getModel(name)`,
    );
  }
  checkChat(session);
  options = checkMemoryOptions(options);

  function beginCall(request: any): { converter: Converter; chat: PromptedChat } {
    const converter = new Converter(request);
    return { converter, chat: new PromptedChat(session, options, converter) };
  }

  return {
    getRetryAdvice: (request) => model.getRetryAdvice?.(request),

    async getResponse(request) {
      const { converter, chat } = beginCall(request);
      let usage;
      while (true) {
        const prompt = await chat.readPrompt();
        const response = await model.getResponse(converter.buildRequest(prompt));
        if (usage) usage.add(response.usage);
        usage ??= response.usage;
        const reason = response.providerData?.choices?.[0]?.finish_reason;
        if (!await chat.addReply(encodeReply(converter, response.output, reason), prompt)) {
          return { ...dropLookUps(response, prompt), usage };
        }
      }
    },

    async *getStreamedResponse(request) {
      const { converter, chat } = beginCall(request);
      let usage;
      for (let isFirst = true;; isFirst = false) {
        const prompt = await chat.readPrompt();
        let done, reason;
        let text = "";
        try {
          for await (const event of model.getStreamedResponse(converter.buildRequest(prompt))) {
            const choice = event.event?.choices?.[0];
            if (choice) reason = choice.finish_reason ?? reason ?? "interrupted"; // until a chunk has the reason
            if (event.type === "output_text_delta") text += event.delta;
            if (event.type === "response_done") done = event;
            else if (isFirst || event.type !== "response_started") yield event;
          }
        } finally {
          if (!done && text.trim() && request.signal?.aborted) {
            await chat.addReply(markStopped({ role: "assistant", content: text }), prompt);
          }
        }
        if (!done) return;
        usage = addUsage(usage, { requests: 1, ...done.response.usage });
        if (!await chat.addReply(encodeReply(converter, done.response.output, reason), prompt)) {
          return yield { ...done, response: { ...dropLookUps(done.response, prompt), usage } };
        }
      }
    },
  };
}

/** Store the results of tools that have ended a run, as with `stop_on_first_tool`. No call of the model follows, which would see them. */
export async function storeLastResults(
  session: Session,
  { history }: { history: readonly unknown[] },
  options: Pick<WithMemoryOptions, "onError"> = {},
): Promise<void> {
  const converter = new Converter({ input: history, tools: [], handoffs: [] });
  await new PromptedChat(checkChat(session), checkMemoryOptions(options), converter).addNewReplies();
}

/** Return the message for a model's reply, with a mark if it was cut off. `reason` is that of Chat Completions. */
function encodeReply(converter: Converter, items: readonly any[], reason: unknown): ChatMessage | undefined {
  const reply = converter.encodeReply(items);
  return reply && [reason, items.at(-1)?.status].some(isStoppedReason) ? markStopped(reply) : reply;
}

function dropLookUps(response: any, prompt: ModelPrompt | undefined): object {
  const output = response.output.filter((item: any) => !(item.type === "function_call" && isLookUp(item.name, prompt)));
  return { ...response, output };
}
