import Anthropic from "@anthropic-ai/sdk";
import { MEMORY_TOOL } from "engram-js";
import { SCHEMA, TRACK, track } from "./track.mjs";

export function connect({ model, url, system, chat, options }) {
  const claude = new Anthropic({ baseURL: url });
  const tools = [{ ...TRACK, input_schema: SCHEMA }];

  return async (question) => {
    await chat.add(question);
    while (true) {
      const prompt = await chat.prompt("anthropic", { system, tools, ...options });
      const reply = await claude.messages.create({ model, max_tokens: 2000, thinking: { type: "adaptive" }, ...prompt });
      await chat.addAll([reply]);
      if (reply.stop_reason !== "tool_use") return reply.content.at(-1).text;
      const calls = reply.content.filter((block) => block.type === "tool_use" && block.name !== MEMORY_TOOL);
      const content = calls.map((call) => ({ type: "tool_result", tool_use_id: call.id, content: track(call.input) }));
      if (content.length) await chat.addAll([{ role: "user", content }]);
    }
  };
}
