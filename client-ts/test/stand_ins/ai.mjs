// A stand-in for the package `ai`, with as much of its behaviour as the tests need. The tests also pass with the sources of 7.0.77.

export function wrapLanguageModel({ model, middleware }) {
  const wrap = (type, method, wrapper) => async (given) => {
    const params = await middleware.transformParams({ type, params: given, model });
    return await middleware[wrapper]({ [method]: () => model[method](params), params, model });
  };
  return { doGenerate: wrap("generate", "doGenerate", "wrapGenerate"), doStream: wrap("stream", "doStream", "wrapStream") };
}

export const jsonSchema = (schema) => schema;

export const stepCountIs = (count) => count;

/** A model gets only what this call was given: `prompt` brings no history. */
function promptOf({ instructions, prompt, messages = [{ role: "user", content: prompt }] }) {
  const tagged = (part) => part.type === "file" ? { ...part, data: { type: "data", data: part.data } } : part;
  const parts = (content) => typeof content === "string" ? [{ type: "text", text: content }] : content.map(tagged);
  const system = instructions ? [{ role: "system", content: instructions }] : [];
  return [...system, ...messages.map(({ role, content }) => ({ role, content: parts(content) }))];
}

/** The model is called once for each step, with the calls and results of the steps before. */
export async function generateText(options) {
  const { model, tools, stopWhen = 1 } = options;
  const prompt = promptOf(options);
  for (let step = 1;; step++) {
    const { content } = await model.doGenerate({ prompt: [...prompt] });
    const calls = content.filter((part) => part.type === "tool-call").map((call) => ({
      ...call,
      input: JSON.parse(call.input),
    }));
    if (!calls.length || step === stopWhen) return { text: content.map((part) => part.text ?? "").join("") };
    const results = calls.map(({ toolCallId, toolName, input }) => {
      const { execute, toModelOutput = ({ output }) => ({ type: "text", value: output }) } = tools[toolName];
      return { type: "tool-result", toolCallId, toolName, output: toModelOutput({ output: execute(input) }) };
    });
    prompt.push({ role: "assistant", content: calls }, { role: "tool", content: results });
  }
}

/** An abort breaks the model's stream, so nothing that it is piped through is flushed. An `error` part does not end it. */
export function streamText(options) {
  const { model, abortSignal } = options;
  async function* textStream() {
    const reader = (await model.doStream({ prompt: promptOf(options), abortSignal })).stream.getReader();
    const next = () => reader.read().catch((error) => abortSignal?.aborted ? { done: true } : Promise.reject(error));
    for (let read = await next(); !read.done; read = await next()) {
      if (read.value.type === "text-delta") yield read.value.delta;
    }
  }
  return { textStream: textStream() };
}
