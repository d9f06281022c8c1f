/**
 * Middleware that stores the messages of a LangChain agent, and gives its model a session's prompt in their place.
 *
 * A reply is stored before the next call of the model, or at the run's end, since other middleware may still edit it. A look-up is a
 * step of the agent, whose tool returns nothing: the next prompt has the result. A question that never reaches the model is not
 * stored, unless it is still unanswered in the next run's messages.
 */

// deno-lint-ignore-file no-explicit-any -- LangChain's types, without a dependency on it

import { InvalidError } from "../errors.ts";
import { type Addition, splitQuestion } from "../frameworks/additions.ts";
import { type ChatMessage, isQuestion } from "../frameworks/messages.ts";
import { checkChat, checkMemoryOptions, PromptedChat, type WithMemoryOptions } from "../frameworks/prompted_chat.ts";
import { MEMORY_TOOL } from "../search_context.ts";
import type { Session } from "../session.ts";
import { Converter, type MarkerForm, type MessageClasses } from "./converter.ts";
import { dropRejected, findQuestion, markRejected, OpenRuns } from "./runs.ts";

const EXPORTS = ["createMiddleware", "tool", "AIMessage", "HumanMessage", "SystemMessage", "ToolMessage"] as const;

/** What is needed of the package `langchain`. It is passed in, so that this package does not depend on it. */
export interface LangChainPackage extends MessageClasses {
  createMiddleware(config: any): unknown;
  tool(run: any, fields: any): unknown;
}

/** An `AgentMiddleware` that adds nothing to an agent's state or context. */
export interface MemoryPart {
  name: string;
}

/**
 * Return the `middleware` of an agent. `session` may be a function of a run's `configurable`, so that one agent serves many
 * users. LangChain would not give it the run's `context` at the run's end.
 *
 * `others`, such as guardrails and fallbacks, go between its two parts. The first stores the answer after they have checked it. The
 * last builds the prompt for the model that they chose.
 */
export function withMemory<const Others extends readonly object[] = []>(
  langChain: LangChainPackage,
  session: Session | ((configurable: Record<string, any>) => Session),
  options: WithMemoryOptions = {},
  ...others: Others
): [MemoryPart, ...Others, MemoryPart] {
  const missing = EXPORTS.find((name) => typeof langChain?.[name] !== "function");
  if (missing) {
    throw new InvalidError(
      `withMemory got no ${missing}; its first argument is the package: import * as langchain from "langchain"`,
    );
  }
  if (typeof session !== "function") checkChat(session);
  options = checkMemoryOptions(options);
  const findSession = ({ configurable }: any) => typeof session === "function" ? checkChat(session(configurable)) : session;
  const description = "Searches the user's memory.";
  const placeholder = langChain.tool(() => "", { name: MEMORY_TOOL, description, schema: { type: "object" } });

  const runs = new OpenRuns();

  async function afterAgent(state: any, runtime: any): Promise<object | undefined> {
    const question = findQuestion(state.messages);
    const run = runs.end(question?.id);
    const endOptions = run?.isWithoutMemory ? { ...options, onError() {} } : options; // the app knows already
    let { messages } = new Converter(langChain, state.messages);
    if (run) messages = [...run.input, ...messages.slice(messages.findLastIndex(isQuestion) + 1)];
    const call = { messages, tools: [], isForClaude: false, signal: runtime.signal };
    const isStored = await new PromptedChat(findSession(runtime), endOptions, call).addNewReplies(run !== undefined);
    return run || isStored || !question ? undefined : { messages: [markRejected(langChain, question)] };
  }

  async function wrapModelCall(request: any, handler: (request: any) => any): Promise<any> {
    refuseAddedMessages(request);
    const questionId = findQuestion(request.state.messages)?.id;
    const ownTools = request.tools.filter((tool: any) => tool !== placeholder);
    request = { ...request, tools: ownTools, messages: dropRejected(request.messages) };
    const converter = new Converter(langChain, [request.systemMessage, ...request.messages]);
    const form = findMarkerForm(request.model);
    const tools = ownTools.map((tool: any) => ({ name: tool.name ?? tool.function?.name })); // LangChain's are not strict
    const { signal } = request.runtime;
    const call = { ...splitQuestions(converter.messages, request.state), tools, isForClaude: form === "anthropic", signal };
    const chat = new PromptedChat(findSession(request.runtime), form ? options : { ...options, cache_markers: false }, call);
    const run = runs.begin(questionId, call.messages.slice(0, call.messages.findLastIndex(isQuestion) + 1));
    const prompt = run.isWithoutMemory ? undefined : await chat.readPrompt();
    if (!prompt) {
      run.isWithoutMemory = true;
      return await handler(converter.buildPlainRequest(request));
    }
    const offered = prompt.tool ? [{ type: "function", function: prompt.tool }, ...ownTools] : ownTools;
    const reply = await handler({ ...converter.buildRequest(request, prompt, form ?? "openai"), tools: offered });
    return prompt.tool ? acceptBrokenLookUps(reply) : reply;
  }

  const tools = options.memory_tool ? [placeholder] : [];
  return [
    langChain.createMiddleware({ name: "EngramRecorder", afterAgent }) as MemoryPart,
    ...others,
    langChain.createMiddleware({ name: "EngramPrompt", wrapModelCall, tools }) as MemoryPart,
  ];
}

/** A model that was given by its name is known as LangChain's own caching middleware knows it. */
function findMarkerForm(model: any): MarkerForm | undefined {
  const name = `${model.getName?.()} ${model._defaultConfig?.modelProvider}`;
  return /anthropic/i.test(name) ? "anthropic" : /openai/i.test(name) ? "openai" : undefined;
}

/** Return a request's messages without what other middleware has put around the user's words, which the state has. */
function splitQuestions(messages: readonly ChatMessage[], state: any): { messages: ChatMessage[]; additions: Addition[] } {
  const wordsById = new Map<string | undefined, string>(state.messages.map((message: any) => [message.id, message.text]));
  const split = messages.map((message) =>
    isQuestion(message)
      ? splitQuestion(message, wordsById.get(message.data?.source_id) ?? "")
      : { question: message, addition: undefined }
  );
  return { messages: split.map((each) => each.question), additions: split.flatMap((each) => each.addition ?? []) };
}

function refuseAddedMessages({ messages, state }: any): void {
  const ids = new Set(state.messages.map((message: any) => message.id));
  if (messages.every((message: any) => ids.has(message.id) || ["system", "tool"].includes(message.type))) return;
  throw new InvalidError(
    "another middleware has added a message to the request, which would be stored as part of the chat: " +
      "list that one last, as in [...withMemory(…), reminder]",
  );
}

/** LangChain would end the run at a call with malformed JSON. The node tells the model how to mend it. */
function acceptBrokenLookUps(reply: any): any {
  const broken = (reply.invalid_tool_calls ?? []).filter((call: any) => call.name === MEMORY_TOOL);
  for (const { id, name, args } of broken) reply.tool_calls.push({ type: "tool_call", id, name, args: { input: args } });
  if (broken.length) reply.invalid_tool_calls = reply.invalid_tool_calls.filter((call: any) => !broken.includes(call));
  return reply;
}
