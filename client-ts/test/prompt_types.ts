// Compiled against the installed package, and never run.
import type { PromptOptions, Session, User } from "engram-js";

interface Tool {
  name: string;
}

declare const tools: Tool[];
declare const options: PromptOptions;
declare const chat: Session;
declare const user: User;
declare function create(request: { messages: { role: "user" }[]; tools?: Tool[] }): void;
declare function createWithNamedTools(request: { messages: { role: "user" }[]; tools?: Record<string, Tool> }): void;

create({ tools, ...await chat.prompt() });
create({ tools, ...await user.prompt("anthropic", options) });
create({ tools, ...await chat.prompt("openai", JSON.parse("{}")) });
createWithNamedTools({ ...await chat.prompt() });

create({ ...await chat.prompt("openai", { memory_tool: true, tools }) });
create({ ...await user.prompt("openai", { tools, agent_id: "shop" }) });

// @ts-expect-error: the prompt would overwrite them
create({ tools, ...await chat.prompt("openai", { memory_tool: true }) });
// @ts-expect-error: likewise
create({ tools, ...await user.prompt("anthropic", { memory_tool: true }) });
