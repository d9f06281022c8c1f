/**
 * A model of the OpenAI Agents SDK that gets a session's prompt in place of the run's input.
 *
 * Look-ups happen within one turn of the runner, which never sees the tool. The SDK's filter of a model's input could add no tool.
 */

// deno-lint-ignore-file no-explicit-any -- the SDK's types, without a dependency on it

import { checkOptions, describeType } from "../arguments.ts";
import { InvalidError } from "../errors.ts";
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
  options = checkOptions("withMemory", options, OPTION_NAMES);

  async function beginCall(request: any): Promise<{ converter: Converter; chat: PromptedChat }> {
    const converter = new Converter(request);
    const chat = new PromptedChat(session, options, converter);
    await chat.addNewMessages();
    return { converter, chat };
  }

  return {
    getRetryAdvice: (request) => model.getRetryAdvice?.(request),

    async getResponse(request) {
      const { converter, chat } = await beginCall(request);
      let usage;
      while (true) {
        const prompt = await chat.readPrompt(request.signal);
        const response = await model.getResponse(converter.buildRequest(prompt));
        if (usage) usage.add(response.usage);
        usage ??= response.usage;
        if (!await chat.addReply(converter.encodeReply(response.output), prompt)) {
          return { ...dropLookUps(response, prompt), usage };
        }
      }
    },

    async *getStreamedResponse(request) {
      const { converter, chat } = await beginCall(request);
      let usage;
      for (let isFirst = true;; isFirst = false) {
        const prompt = await chat.readPrompt(request.signal);
        let done;
        for await (const event of model.getStreamedResponse(converter.buildRequest(prompt))) {
          if (event.type === "response_done") done = event;
          else if (isFirst || event.type !== "response_started") yield event;
        }
        if (!done) return;
        usage = addUsage(usage, { requests: 1, ...done.response.usage });
        if (!await chat.addReply(converter.encodeReply(done.response.output), prompt)) {
          return yield { ...done, response: { ...dropLookUps(done.response, prompt), usage } };
        }
      }
    },
  };
}

function dropLookUps(response: any, prompt: ModelPrompt): object {
  const output = response.output.filter((item: any) => !(item.type === "function_call" && isLookUp(item.name, prompt)));
  return { ...response, output };
}
