// Import this before any framework. It turns off what they would send to their makers, and fails a program that connects elsewhere.
import { Socket } from "node:net";

Object.assign(process.env, {
  OPENAI_AGENTS_DISABLE_TRACING: "1", // the only one that is on by default
  LANGSMITH_TRACING: "false",
  LANGSMITH_TRACING_V2: "false",
  LANGCHAIN_TRACING: "false",
  LANGCHAIN_TRACING_V2: "false",
});

if (!process.env.OPENAI_API_KEY && !process.env.ANTHROPIC_API_KEY) {
  Object.assign(process.env, { OPENAI_API_KEY: "none", ANTHROPIC_API_KEY: "none" });
}

const { connect } = Socket.prototype;

Socket.prototype.connect = function (...values) {
  const [options, name] = values.flat();
  const host = options?.host ?? (typeof name === "string" ? name : "localhost");
  if (["127.0.0.1", "localhost"].includes(host)) return connect.apply(this, values);
  process.exitCode = 1; // a framework may swallow the error
  throw new Error(`a test connected to ${host}`);
};
