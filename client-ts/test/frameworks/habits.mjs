// The apps of tests/client/habits.py. Each line of input is a turn, and each line of output its outcome.
import { createInterface } from "node:readline";
import { createOpenAI } from "@ai-sdk/openai";
import { ChatOpenAI } from "@langchain/openai";
import * as agents from "@openai/agents";
import * as ai from "ai";
import { Engram } from "engram-js";
import { withMemory } from "engram-js/ai-sdk";
import { withMemory as withLangChainMemory } from "engram-js/langchain";
import { withMemory as withAgentsMemory } from "engram-js/openai-agents";
import * as langchain from "langchain";
import OpenAI from "openai";
import { z } from "zod";

globalThis.AI_SDK_LOG_WARNINGS = false;
const wrap = (context, question) => `${context}\nQuestion: ${question}`;

/** `describeRequest` returns the body that the page has sent, if the route passes it on. */
async function runAiSdk(turn, chat, options, signal, describeRequest) {
  const page = turn.messages.map(({ id, role, text, picture }) => (
    { id, role, parts: [{ type: "text", text }, ...picture ? [{ type: "file", mediaType: "image/png", url: picture }] : []] }
  ));
  const messages = await ai.convertToModelMessages(page);
  if (turn.context_as === "a message") messages.push({ role: "user", content: turn.context });
  if (turn.context_as === "part of the question") messages.at(-1).content = wrap(turn.context, turn.messages.at(-1).text);
  const chatRequest = describeRequest?.(page);
  let failure;
  const result = await (chatRequest ? ai.streamText : ai.generateText)({
    model: withMemory(createOpenAI({ baseURL: turn.model, apiKey: "none" }).chat("m"), chat, { ...options, chatRequest }),
    instructions: turn.context_as === "a system message" ? turn.context : undefined,
    messages,
    tools: { fetch: ai.tool({ inputSchema: z.object({}), execute: () => turn.result }) },
    stopWhen: ai.isStepCount(5),
    abortSignal: signal,
    onError: ({ error }) => failure = error,
  });
  return await Promise.resolve(result.text).catch((error) => Promise.reject(failure ?? error));
}

async function runLangChain(turn, chat, options, signal) {
  const messages = turn.messages.map(({ id, role, text, picture }) => {
    const content = picture ? [{ type: "text", text }, { type: "image_url", image_url: { url: picture } }] : text;
    return new (role === "user" ? langchain.HumanMessage : langchain.AIMessage)({ id, content });
  });
  function wrapModelCall(request, handler) {
    const { id, text } = request.messages.at(-1);
    const question = new langchain.HumanMessage({ id, content: wrap(turn.context, text) });
    return handler({ ...request, messages: request.messages.with(-1, question) });
  }
  const others = turn.context ? [langchain.createMiddleware({ name: "Context", wrapModelCall })] : [];
  const agent = langchain.createAgent({
    model: new ChatOpenAI({ model: "m", apiKey: "none", configuration: { baseURL: turn.model } }),
    tools: [langchain.tool(() => turn.result, { name: "fetch", schema: z.object({}) })],
    middleware: withLangChainMemory(langchain, chat, options, ...others),
  });
  return (await agent.invoke({ messages }, { signal })).messages.at(-1).text;
}

async function runAgentsSdk(turn, chat, options, signal) {
  const input = turn.messages.map(({ role, text, picture }) =>
    role === "user"
      ? agents.user([{ type: "input_text", text }, ...picture ? [{ type: "input_image", image: picture }] : []])
      : agents.assistant(text)
  );
  const model = new agents.OpenAIChatCompletionsModel(new OpenAI({ baseURL: turn.model, apiKey: "none" }), "m");
  const tools = [agents.tool({ name: "fetch", description: "", parameters: z.object({}), execute: () => turn.result })];
  const agent = new agents.Agent({ name: "Shop", model: withAgentsMemory(model, chat, options), tools });
  return (await agents.run(agent, [...turn.context ? [agents.system(turn.context)] : [], ...input], { signal })).finalOutput;
}

const RUNNERS = {
  "AI SDK with chatRequest": (turn, ...rest) =>
    runAiSdk(
      turn,
      ...rest,
      (messages) => ({ messages, trigger: "submit-message", messageId: turn.is_edit ? messages.at(-1).id : undefined }),
    ),
  "AI SDK with only the last message": (...all) => runAiSdk(...all, (messages) => ({ message: messages.at(-1) })),
  "AI SDK": runAiSdk,
  "LangChain.js": runLangChain,
  "OpenAI Agents SDK for JavaScript": runAgentsSdk,
};

const clients = new Map();
for await (const line of createInterface({ input: process.stdin })) {
  const turn = JSON.parse(line);
  const { node, session, timeout_s = 30, abort_s, time_zone } = turn;
  const key = `${session} ${timeout_s}`;
  if (!clients.has(key)) clients.set(key, new Engram({ url: node, timeoutMs: 1000 * timeout_s, log() {} }));
  let told = 0;
  const options = { memory_tool: true, today: true, time_zone, onError: turn.goes_on ? () => told++ : undefined };
  const signal = abort_s && AbortSignal.timeout(1000 * abort_s);
  const outcome = await RUNNERS[turn.adapter](turn, clients.get(key).user(session).session(session), options, signal)
    .then((answer) => ({ answer }), (error) => ({ error: String(error) }));
  console.log(JSON.stringify({ ...outcome, told }));
}
