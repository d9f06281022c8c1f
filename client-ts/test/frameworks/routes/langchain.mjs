import { ChatAnthropic } from "@langchain/anthropic";
import { MemorySaver } from "@langchain/langgraph";
import { ChatOpenAI } from "@langchain/openai";
import { withMemory } from "engram-js/langchain";
import * as langchain from "langchain";
import { z } from "zod";
import { TRACK, track } from "./track.mjs";

function connectModel(model, url) {
  if (model.startsWith("claude")) return new ChatAnthropic({ model, anthropicApiUrl: url, maxTokens: 2000, maxRetries: 0 });
  return new ChatOpenAI({
    model,
    configuration: { baseURL: `${url}/v1` },
    useResponsesApi: !model.includes("oss"),
    maxRetries: 0,
  });
}

export function connect({ model: name, detail, url, system, chat, options }) {
  Object.assign(process.env, { OPENAI_BASE_URL: url, ANTHROPIC_BASE_URL: url });
  const isClaude = name.startsWith("claude");
  const model = {
    named: `${isClaude ? "anthropic" : "openai"}:${name}`,
    fallback: connectModel(isClaude ? "gpt-6.1-sol" : "claude-sonnet-5-5", `${url}/down`),
  }[detail] ?? connectModel(name, url);
  const others = detail === "fallback" ? [langchain.modelFallbackMiddleware(connectModel(name, url))] : [];
  const agent = langchain.createAgent({
    model,
    systemPrompt: system,
    tools: [langchain.tool(track, { ...TRACK, schema: z.object({ order: z.int() }) })],
    middleware: withMemory(langchain, chat, options, ...others),
    checkpointer: detail ? new MemorySaver() : undefined,
  });
  const config = { configurable: { thread_id: "1" }, recursionLimit: 100 };

  return async (content) => {
    const input = { messages: [{ role: "user", content }] };
    if (detail !== "streamed") return (await agent.invoke(input, config)).messages.at(-1).text;
    for await (const _ of await agent.stream(input, { ...config, streamMode: "messages" }));
    return (await agent.graph.getState(config)).values.messages.at(-1).text;
  };
}
