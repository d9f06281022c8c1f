// All that the chat does with engram. Each function is a route, as in Next.js or Hono.
import { anthropic } from "@ai-sdk/anthropic";
import { openai } from "@ai-sdk/openai";
import { convertToModelMessages, createUIMessageStreamResponse, isStepCount, streamText, tool, toUIMessageStream } from "ai";
import { ConflictError, Engram, UnavailableError, type User } from "engram-js";
import { loadMessages, storeLastResults, withMemory } from "engram-js/ai-sdk";
import { z } from "zod";

const { MODEL, OPENAI_API_KEY } = process.env;

export const engram = new Engram(); // the node at ENGRAM_URL, else at 127.0.0.1:3000
export const model = OPENAI_API_KEY ? openai(MODEL || "gpt-6-luna") : anthropic(MODEL || "claude-sonnet-5-5");

/** The page must not wait long for a node that is away. */
const BRIEFLY = { timeoutMs: 2000 };

export async function answer(request: Request, user: User): Promise<Response> {
  const chatRequest = await request.json();
  const chat = user.session(chatRequest.id);
  // While the node is away, the chat goes on without memory. The client keeps these turns, and stores them when the node is back.
  let isUnsaved = false;
  const onError = (error: Error) => {
    console.warn(`No memory: ${error.message}`);
    isUnsaved = true;
  };
  const pin = tool({
    description: "Pins a fact that the user asks you to keep in mind in every chat.",
    inputSchema: z.object({ fact: z.string() }),
    execute: ({ fact }) => user.pin(fact, BRIEFLY).then(() => "Pinned."),
  });
  const result = streamText({
    model: withMemory(model, chat, {
      chatRequest,
      onError,
      memory_tool: true,
      time_zone: chatRequest.timeZone,
      cache_markers: /^(gpt-6|claude)/.test(model.modelId),
    }),
    instructions: "You are a friendly assistant. Answer briefly.",
    messages: await convertToModelMessages(chatRequest.messages, { ignoreIncompleteToolCalls: true }),
    tools: { pin },
    toolApproval: { pin: "user-approval" },
    stopWhen: isStepCount(5),
    abortSignal: request.signal,
    onEnd: storeLastResults(chat, { onError }),
  });
  const messageMetadata = () => isUnsaved ? { isUnsaved } : undefined;
  const stream = toUIMessageStream({ stream: result.stream, onError: describeError, messageMetadata });
  return createUIMessageStreamResponse({ stream });
}

export async function listMessages(request: Request, user: User): Promise<Response> {
  const { id } = await request.json();
  return Response.json(await loadMessages(user.session(id), { approvals: ["pin"], ...BRIEFLY }));
}

export async function listChats(_request: Request, user: User): Promise<Response> {
  const { items } = await user.sessions(BRIEFLY).page();
  return Response.json(items.map(({ session_id, title }) => ({ id: session_id, title })));
}

/** The node's error for a chat of another user names that user, and is not for the page. */
export function describeError(error: unknown): string {
  if (error instanceof UnavailableError) return "The memory cannot be reached. Try again in a moment.";
  return error instanceof ConflictError && error.code === "session_conflict" ? "This chat is not yours." : String(error);
}
