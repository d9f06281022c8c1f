// `withMemory` for the OpenAI Agents SDK.
import "./only_loopback.mjs";
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  Agent,
  handoff,
  hostedMcpTool,
  MemorySession,
  OpenAIResponsesModel,
  run,
  RunState,
  shellTool,
  tool,
} from "@openai/agents";
import { storeLastResults, withMemory } from "engram-js/openai-agents";
import OpenAI from "openai";
import { z } from "zod";
import { openChat, PICTURE, recordRequests } from "./chats.mjs";

const call = (name, input = {}) => ({
  type: "function_call",
  call_id: crypto.randomUUID(),
  name,
  arguments: JSON.stringify(input),
});
const lookUp = () => call("search_memory", { exact: "boat" });
const defineTool = (name, execute, more) => tool({ name, description: "", parameters: z.object({}), execute, ...more });

/** Return a chat with a model behind the Responses API. A reply is a text, or a list of calls. */
function openApp(...replies) {
  const app = openChat();
  const toItems = (reply) =>
    Array.isArray(reply) ? reply : [{ type: "message", role: "assistant", content: [{ type: "output_text", text: reply }] }];
  const usage = { input_tokens: 10, output_tokens: 1, total_tokens: 11 };
  const { fetch, bodies } = recordRequests(() => ({
    id: "resp",
    status: "completed",
    output: toItems(replies.shift()),
    usage,
  }));
  const model = withMemory(new OpenAIResponsesModel(new OpenAI({ fetch }), "gpt-6-luna"), app.chat, {
    memory_tool: true,
    today: false,
  });
  return { ...app, bodies, createAgent: (settings) => new Agent({ name: "Shop", model, ...settings }) };
}

test("a look-up is no turn of the runner, but its cost is counted", async () => {
  const { createAgent } = openApp([lookUp()], [lookUp()], "At the lake.");
  const result = await run(createAgent({ toolUseBehavior: "stop_on_first_tool" }), "Where?", { maxTurns: 1 });
  const { requests, inputTokens } = result.runContext.usage;
  assert.deepEqual([result.finalOutput, result.newItems.length, requests, inputTokens], ["At the lake.", 1, 3, 30]);
});

test("a blank message is refused", async () => {
  await assert.rejects(run(openApp().createAgent(), " "), /message is blank/);
});

test("a handoff goes on in the same chat, under the other agent's instructions", async () => {
  const { createAgent, bodies, stored } = openApp([call("transfer_to_Refunds")], "Refunded.");
  const handoffs = [createAgent({ name: "Refunds", instructions: "Refund it." })];
  await run(createAgent({ instructions: "Sell it.", handoffs }), "It is broken.");
  assert.deepEqual(bodies.map((body) => body.instructions), ["Sell it.", "Refund it."]);
  assert.deepEqual((await stored()).map((line) => line.split(":")[0]), ["user", "assistant", "tool", "assistant"]);
});

test("a run that waits for an approval goes on from its saved state", async () => {
  const { createAgent, stored } = openApp([lookUp(), call("cancel")], "Done.");
  const agent = createAgent({ tools: [defineTool("cancel", () => "Cancelled.", { needsApproval: true })] });
  const state = await RunState.fromString(agent, (await run(agent, "Cancel it.")).state.toString());
  state.approve(state.getInterruptions()[0]);
  await run(agent, state);
  assert.deepEqual(await stored(), [
    "user: Cancel it.",
    "assistant: search_memory() cancel()",
    "tool: Cancelled.",
    "assistant: Done.",
  ]);
});

test("with a session of the SDK's own, each message is stored once", async () => {
  const { createAgent, stored, warnings } = openApp([call("find")], "There.", "Sure?", "Sure?");
  const [agent, session] = [createAgent({ tools: [defineTool("find", () => "At the lake.")] }), new MemorySession()];
  for (const text of ["Where?", "Yes", "Yes"]) await run(agent, text, { session });
  assert.deepEqual((await stored()).slice(2), [
    "tool: At the lake.",
    "assistant: There.",
    ...[1, 2].flatMap(() => ["user: Yes", "assistant: Sure?"]),
  ]);
  assert.deepEqual(warnings, []);
});

test("input that a guardrail rejects before the model runs is not stored", async () => {
  const { createAgent, stored } = openApp("Hello.");
  const execute = ({ input }) => ({ tripwireTriggered: JSON.stringify(input).includes("PIN") });
  const agent = createAgent({ inputGuardrails: [{ name: "No secrets", runInParallel: false, execute }] });
  await assert.rejects(run(agent, "My PIN is 1234."), /guardrail/i);
  await run(agent, "Hi");
  assert.deepEqual(await stored(), ["user: Hi", "assistant: Hello."]);
});

test("the pictures and files of a user and of a tool come back in later turns", async () => {
  const { createAgent, bodies } = openApp([call("look")], "Nice.", "Still nice.");
  const [image, file] = [`data:image/png;base64,${PICTURE}`, "data:application/pdf;base64,AQID"];
  const agent = createAgent({ tools: [defineTool("look", () => ({ type: "image", image }))] });
  const content = [{ type: "input_image", image }, { type: "input_file", file, filename: "a.pdf" }];
  await run(agent, [{ role: "user", content }]);
  await run(agent, "And now?");
  const [question, , result] = bodies[2].input;
  assert.deepEqual([...question.content, ...result.output].map((part) => part.image_url ?? part.file_data), [
    image,
    file,
    image,
  ]);
});

test("what cannot work is refused with its remedy", async () => {
  const { createAgent, chat, stored } = openApp();
  const tools = [
    shellTool({ shell: {} }),
    hostedMcpTool({ serverLabel: "a", serverUrl: "http://127.0.0.1", requireApproval: "always" }),
  ];
  assert.throws(() => withMemory("gpt-6-luna", chat), /got a string; it takes a model/);
  await assert.rejects(run(createAgent(), "Hi", { conversationId: "conv_1" }), /leave out conversationId/);
  for (const each of tools) {
    await assert.rejects(run(createAgent({ tools: [each] }), "Hi"), /cannot store the steps of the tool/);
  }
  assert.deepEqual(await stored(), []);
});

test("the result at which a run has stopped reaches the next run", async () => {
  const { createAgent, chat, bodies } = openApp([call("find")], "Welcome.");
  const agent = createAgent({ tools: [defineTool("find", () => "At the lake.")], toolUseBehavior: "stop_on_first_tool" });
  await storeLastResults(chat, await run(agent, "Where?"));
  await run(agent, "Thanks.");
  assert.match(JSON.stringify(bodies[1].input), /At the lake/);
});

test("a handoff's filter, which the prompt undoes, is warned of", async () => {
  const { createAgent, warnings } = openApp([call("transfer_to_Refunds")], "Refunded.");
  const inputFilter = (data) => ({ ...data, newItems: [] });
  await run(createAgent({ handoffs: [handoff(createAgent({ name: "Refunds" }), { inputFilter })] }), "It is broken.");
  assert.match(warnings.join(), /inputFilter has no effect/);
});

test("a sound is stored and sent as its transcript", async () => {
  const { createAgent, stored, bodies } = openApp("Noted.");
  const content = [{ type: "audio", audio: "UklGRg==", format: "wav", transcript: "My boat is called Otter." }];
  await run(createAgent(), [{ role: "user", content }]);
  assert.deepEqual(await stored(), ["user: My boat is called Otter.", "assistant: Noted."]);
  assert.match(JSON.stringify(bodies[0].input), /Otter/);
});
