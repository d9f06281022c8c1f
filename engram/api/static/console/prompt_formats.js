// Reads the input of Chat Completions, the Responses API and Anthropic's Messages as one kind of turns. Pure.

/** @import { Context } from "./answers.d.ts" */
/** @typedef {{ text: string, label?: string, isData?: boolean, isResult?: boolean }} Block Data is no message's text. */
/** @typedef {{ role: string, name?: string, blocks: Block[] }} Turn */
/** @typedef {Map<string, string>} ToolNames By the id of their latest call. */

const ENCODED_DATA = /^(data:[^,]{0,100},)?[\w+/=-]{400,}$/;

/**
 * @param {Context} context
 * @returns {Turn[]}
 */
export function readTurns(context) {
  const { system, messages, input } = /** @type {Record<string, any>} */ (context.arguments);
  const opening = system ? [{ role: "system", content: system }] : [];
  const tools = new Map();
  return [...opening, ...(input ?? messages ?? [])].map((message) => readTurn(message, tools));
}

/**
 * @param {any} message
 * @param {ToolNames} tools
 * @returns {Turn}
 */
function readTurn(message, tools) {
  if (!message.role) { // an item of the Responses API
    return { role: /_(output|response)$/.test(message.type) ? "tool" : "assistant", blocks: readPart(message, tools) };
  }
  const { role, name, content, tool_calls: calls, tool_call_id: callId, id: _id, type: _type, status: _, ...others } =
    message;
  const blocks = callId ? readResult("result", callId, content, tools) : readContent(content, tools);
  for (const call of calls ?? []) blocks.push(readCall({ ...call, ...call.function, ...call.custom }, tools));
  for (const [field, value] of Object.entries(others)) {
    if (value) blocks.push(describeData(field, value));
  }
  return { role, name, blocks };
}

/**
 * @param {unknown} content
 * @param {ToolNames} tools
 * @returns {Block[]}
 */
function readContent(content, tools) {
  return [content].flat().filter(Boolean).flatMap((part) => readPart(part, tools));
}

/**
 * A part of an unknown type is shown with all of its fields.
 *
 * @param {any} part
 * @param {ToolNames} tools
 * @returns {Block[]}
 */
function readPart(part, tools) {
  if (typeof part === "string") return [{ text: part }];
  const { type = "data", cache_control: _, ...fields } = part;
  if (/^(input_|output_)?text$/.test(type)) return [{ text: String(part.text) }];
  if (/tool_use$|^(function|custom_tool)_call$/.test(type)) return [readCall(part, tools)];
  if (/tool_result$|_call_output$/.test(type)) {
    const kind = part.is_error ? "error" : "result";
    return readResult(kind, part.tool_use_id ?? part.call_id, part.content ?? part.output, tools);
  }
  return [describeData(String(type), fields[type] ?? fields)];
}

/**
 * @param {any} call
 * @param {ToolNames} tools
 * @returns {Block}
 */
function readCall(call, tools) {
  tools.set(call.call_id ?? call.id, call.name);
  const text = formatValue(parseJson(call.arguments ?? call.input ?? ""));
  return { label: `calls ${call.name}`, text, isData: true };
}

/**
 * @param {string} kind
 * @param {string} callId
 * @param {unknown} content
 * @param {ToolNames} tools
 * @returns {Block[]}
 */
function readResult(kind, callId, content, tools) {
  const blocks = readContent(content, tools).map((block) => ({ ...block, isResult: true }));
  return [{ label: `${kind} of ${tools.get(callId) ?? "a tool"}`, text: "" }, ...blocks];
}

/**
 * Return a tool's result as it is, or field by field if it is JSON with escaped line breaks.
 *
 * @param {string} text
 */
export function formatResult(text) {
  return text.includes("\\n") ? formatValue(parseJson(text)) : text;
}

/**
 * @param {string} name
 * @param {unknown} value
 * @returns {Block}
 */
function describeData(name, value) {
  return { label: name.replaceAll("_", " "), text: formatValue(value), isData: true };
}

/**
 * Return the value of a JSON text; the text itself if it is none, or if a double could round one of its numbers.
 *
 * @param {unknown} text
 */
function parseJson(text) {
  try {
    return typeof text === "string" && !/[:,[]\s*-?[\d.]{16}/.test(text) ? JSON.parse(text) : text;
  } catch {
    return text;
  }
}

/**
 * Return a line for each field, with the line breaks of its texts, and only the length of Base64.
 *
 * @param {unknown} value
 * @returns {string}
 */
function formatValue(value) {
  if (typeof value === "string") return ENCODED_DATA.test(value) ? `(${value.length} characters of data)` : value;
  if (value === null || typeof value !== "object" || !Object.keys(value).length) return JSON.stringify(value);
  return Object.entries(value).map(([name, member]) => {
    const text = formatValue(member).replaceAll("\n", "\n  ");
    if (Array.isArray(value)) return `- ${text}`;
    return text.includes("\n") ? `${name}:\n  ${text}` : `${name}: ${text}`;
  }).join("\n");
}
