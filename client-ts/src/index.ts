/**
 * The client of engram, a memory service for LLM agents.
 *
 *     import { Engram } from "engram-js";
 *
 *     const user = new Engram().user("ann");
 *     await user.add("We fly on the second of May.");
 *     const { text } = await user.context("When do we fly?");
 *
 * Fields of requests and answers are named as in the HTTP API (`max_tokens`), options of the client itself in JavaScript's way
 * (`timeoutMs`).
 */

export type { AsOf, CallOptions, OwnerIds, Time } from "./call.ts";
export type { MessageUpdate, SessionUpdate } from "./changes.ts";
export { Engram, type EngramOptions } from "./client.ts";
export { Documents, type DocumentSearchOptions, type Operation, type PutOptions } from "./documents.ts";
export type { Drafted, MessageReference, Role } from "./message_batches.ts";
export * from "./errors.ts";
export { Events } from "./events.ts";
export type { PinOptions } from "./facts.ts";
export { type FileAddOptions, type FileContent, Files, type FileSearchOptions } from "./files.ts";
export { Graph, type GraphOptions, SharedGraph } from "./graph.ts";
export { Knowledge, type KnowledgeOptions, type Statement, type StatementOptions } from "./knowledge.ts";
export { type AnswerOptions, Learning, type LearnOptions, type NoteKind, type NoteListOptions, Notes } from "./learning.ts";
export type { LookUpOptions } from "./look_ups.ts";
export { Mentions } from "./mentions.ts";
export { type Page, Pages } from "./pagination.ts";
export type { ContextResult, DocumentHits, MessageHits } from "./results.ts";
export type {
  ContextOptions,
  MemoryKind,
  OwnerContextOptions,
  Prompt,
  PromptFormat,
  PromptOptions,
  Scope,
  SearchOptions,
  ToolPrompt,
  ToolPromptOptions,
} from "./search_context.ts";
export { MEMORY_TOOL } from "./search_context.ts";
export { type AddOptions, type ListOptions, type MessageOptions, type RewindOptions, Session } from "./session.ts";
export { User, type UserContextOptions } from "./user.ts";
export type * from "./wire.ts";
