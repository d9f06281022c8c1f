import { MEMORY_TOOL } from "engram-js";
import OpenAI from "openai";
import { SCHEMA, TRACK, track } from "./track.mjs";

export function connect({ model, url, system, chat, options }) {
  const openai = new OpenAI({ baseURL: url });

  async function askResponses(question) {
    const tools = [{ type: "function", ...TRACK, parameters: SCHEMA, strict: false }];
    await chat.add(question);
    while (true) {
      const response = await openai.responses.create({
        model,
        ...await chat.prompt("responses", { system, tools, ...options }),
      });
      await chat.addAll(response.output);
      const calls = response.output.filter((item) => item.type === "function_call");
      if (!calls.length) return response.output_text;
      for (const call of calls.filter((call) => call.name !== MEMORY_TOOL)) {
        await chat.addAll([{ type: "function_call_output", call_id: call.call_id, output: track(JSON.parse(call.arguments)) }]);
      }
    }
  }

  async function askCompletions(question) {
    const tools = [{ type: "function", function: { ...TRACK, parameters: SCHEMA } }];
    await chat.add(question);
    while (true) {
      const prompt = await chat.prompt("openai", { system, tools, ...options });
      const [{ message }] = (await openai.chat.completions.create({ model, ...prompt })).choices;
      await chat.addAll([message]);
      if (!message.tool_calls) return message.content;
      for (const call of message.tool_calls.filter((call) => call.function.name !== MEMORY_TOOL)) {
        await chat.addAll([{ role: "tool", tool_call_id: call.id, content: track(JSON.parse(call.function.arguments)) }]);
      }
    }
  }

  return model.includes("oss") ? askCompletions : askResponses;
}
