import { createAnthropic } from "@ai-sdk/anthropic";
import { Agent, OpenAIProvider, run, tool } from "@openai/agents";
import { aisdk } from "@openai/agents-extensions/ai-sdk";
import * as aiSdk from "engram-js/ai-sdk";
import { withMemory } from "engram-js/openai-agents";
import { z } from "zod";
import { TRACK, track } from "./track.mjs";

export async function connect({ model: name, detail, url: baseURL, system, chat, options }) {
  const provider = new OpenAIProvider({ baseURL, useResponses: !name.includes("oss") });
  const model = name.startsWith("claude")
    ? aisdk(aiSdk.withMemory(createAnthropic({ baseURL })(name), chat, options))
    : withMemory(await provider.getModel(name), chat, options);
  const tools = [tool({ ...TRACK, parameters: z.object({ order: z.int() }), execute: track })];
  const agent = new Agent({ name: "Shop", instructions: system, model, tools });

  return async (question) => {
    const result = await run(agent, question, { stream: detail === "streamed", maxTurns: 30 });
    if (detail === "streamed") {
      for await (const _ of result);
      await result.completed;
    }
    return result.finalOutput;
  };
}
