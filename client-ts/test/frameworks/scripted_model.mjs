// A model of the AI SDK that gives the replies of a list.
import { MockLanguageModelV4 } from "ai/test";

const usage = { inputTokens: { total: 10 }, outputTokens: { total: 1 } };

export const call = (toolName, input = {}) => ({
  type: "tool-call",
  toolCallId: crypto.randomUUID(),
  toolName,
  input: JSON.stringify(input),
});

export const lookUp = (exact) => call("search_memory", { exact });

/** A reply is an error, or has texts and calls. In a stream it may also have a function, which the stream waits for. */
export function scriptModel(...replies) {
  function next(params) {
    model.prompts.push(params.prompt);
    const reply = replies.shift() ?? "Fine.";
    if (reply instanceof Error) throw reply;
    const content = [reply].flat().map((part) => typeof part === "string" ? { type: "text", text: part } : part);
    const finishReason = { unified: content.some((part) => part.toolName) ? "tool-calls" : "stop" };
    return { content, finishReason, usage, warnings: [] };
  }

  async function* stream({ content, ...finish }, signal) {
    yield { type: "stream-start", warnings: [] };
    for (const part of content) {
      if (typeof part === "function") await part(signal);
      else if (part.type !== "text") yield* streamCall(part);
      else yield* streamText(part.text);
    }
    yield { type: "finish", ...finish };
  }

  const model = new MockLanguageModelV4({
    doGenerate: next,
    doStream: (params) => ({ stream: ReadableStream.from(stream(next(params), params.abortSignal)) }),
  });
  const formatPart = (part) =>
    part.text ?? (part.output ? JSON.stringify(part.output.value ?? part.output) : `${part.toolName}()`);
  const format = ({ role, content }) => `${role}: ${typeof content === "string" ? content : content.map(formatPart).join(" ")}`;
  return Object.assign(model, { replies, prompts: [], received: (at = -1) => model.prompts.at(at).map(format) });
}

function* streamText(delta) {
  yield* [{ type: "text-start", id: "0" }, { type: "text-delta", id: "0", delta }, { type: "text-end", id: "0" }];
}

function* streamCall(part) {
  const id = part.toolCallId;
  if (id) yield* [{ type: "tool-input-start", id, toolName: part.toolName }, { type: "tool-input-end", id }];
  yield part;
}

/** A part of a reply that never ends by itself. */
export const untilAborted = (signal) =>
  new Promise((_, reject) =>
    signal.aborted ? reject(signal.reason) : signal.addEventListener("abort", () => reject(signal.reason))
  );
