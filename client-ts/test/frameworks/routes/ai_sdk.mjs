import { createAmazonBedrock } from "@ai-sdk/amazon-bedrock";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { generateText, isStepCount, streamText, tool, ToolLoopAgent } from "ai";
import { withMemory } from "engram-js/ai-sdk";
import { z } from "zod";
import { BrowserChat } from "../browser_chat.mjs";
import { TRACK, track } from "./track.mjs";

export function connectModel(name, baseURL) {
  if (/^(us\.|arn:)/.test(name)) return createAmazonBedrock({ baseURL, region: "us-east-1", apiKey: "none" })(name);
  if (name.startsWith("claude")) return createAnthropic({ baseURL })(name);
  return name.includes("oss") ? createOpenAICompatible({ name: "local", baseURL })(name) : createOpenAI({ baseURL })(name);
}

export function connect({ model: name, detail, url, system, chat, options }) {
  const model = connectModel(name, url);
  const tools = { track: tool({ description: TRACK.description, inputSchema: z.object({ order: z.int() }), execute: track }) };
  const settings = { model: withMemory(model, chat, options), instructions: system, tools, stopWhen: isStepCount(30) };
  if (detail === "streamed") return (prompt) => streamText({ ...settings, prompt }).text;
  if (detail === "agent") return async (prompt) => (await new ToolLoopAgent(settings).generate({ prompt })).text;
  if (detail !== "useChat") return async (prompt) => (await generateText({ ...settings, prompt })).text;
  const browser = new BrowserChat((chatRequest) => ({
    ...settings,
    model: withMemory(model, chat, { ...options, chatRequest }),
  }));
  return async (text) => {
    await browser.sendMessage({ text });
    if (browser.error) throw browser.error;
    return browser.lastMessage.parts.findLast((part) => part.type === "text").text;
  };
}
