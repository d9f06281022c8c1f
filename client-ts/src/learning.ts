/** Learning: the notes that a chat model writes about users, its answers from memory, and a tenant's settings for it. */

import { CALL_OPTIONS, checkNumber, checkOptions, checkType, fieldNames, READ_OPTIONS, toArray } from "./arguments.ts";
import { type ApiCall, type AsOf, type CallOptions, extractId, formatTime, type OwnerIds, type Time } from "./call.ts";
import { Pages } from "./pagination.ts";
import * as routes from "./routes.ts";
import type { Scope } from "./search_context.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

/** The node's default for `wait`. */
const LEARN_WAIT_S = 30;

/** A node gives its model two minutes. */
const ANSWER_WORK_MS = 150_000;

export type NoteKind = wire.NoteView["kind"];

export interface NoteListOptions extends CallOptions {
  kind?: NoteKind;
  /** Only notes that have all these words in their text or quote. */
  query?: string;
  /** Also notes that were replaced. */
  history?: boolean;
  as_of?: AsOf;
}

export interface LearnOptions extends CallOptions {
  /** Seconds in which the node begins calls of the model, up to 50: 30 if left out. 0 only counts. */
  wait?: number;
  /** Also messages that were read with another model, prompt or settings. */
  again?: boolean;
  /** Only the messages that were skipped because the model failed on them. */
  skipped?: boolean;
  /** With `skipped`: the `until` of the previous result, so that a message that fails again is not tried over and over. */
  until?: number;
  /** Return the notes recorded after this log index, not only those of this request. */
  after?: number;
}

export interface AnswerOptions extends CallOptions {
  /** The budget of the context that the model reads: 4000 if left out. */
  max_tokens?: number;
  /** What "last week" in the question is relative to, in the time zone of its offset. */
  now?: Time;
}

export const LEARN_OPTIONS: readonly string[] = ["wait", "again", "skipped", "until", "after", ...CALL_OPTIONS];
export const ANSWER_OPTIONS: readonly string[] = ["max_tokens", "now", ...CALL_OPTIONS];

const CORRECTION_FIELDS = fieldNames<wire.NoteCorrection>({ text: true, kind: true, replaces: true });
const SETTINGS_FIELDS = fieldNames<wire.LearningSettingsChange>({
  enabled: true,
  instructions: true,
  excluded_kinds: true,
  events: true,
});

/** The routes of the notes of a session, or of a user. */
export interface NoteRoutes {
  list: routes.Route;
  correct: routes.Route;
  forget: routes.Route;
}

export const SESSION_NOTE_ROUTES: NoteRoutes = {
  list: routes.LIST_SESSION_NOTES,
  correct: routes.CORRECT_SESSION_NOTE,
  forget: routes.FORGET_SESSION_NOTE,
};

export const USER_NOTE_ROUTES: NoteRoutes = {
  list: routes.LIST_USER_NOTES,
  correct: routes.CORRECT_USER_NOTE,
  forget: routes.FORGET_USER_NOTE,
};

/** What a model has noted from one session, or about a user in all sessions: `session.notes`, `user.notes`. */
export class Notes {
  #transport: Transport;
  #routes: NoteRoutes;
  #id: string;
  #owner: OwnerIds;

  constructor(transport: Transport, noteRoutes: NoteRoutes, id: string, owner: OwnerIds = {}) {
    this.#transport = transport;
    this.#routes = noteRoutes;
    this.#id = id;
    this.#owner = owner;
  }

  /** The current notes, the last one recorded first. */
  list(options: NoteListOptions = {}): Pages<wire.NoteView> {
    options = checkOptions("notes.list", options, ["kind", "query", "history", "as_of", ...READ_OPTIONS]);
    const { signal, timeoutMs, ...query } = options;
    const call = { route: this.#routes.list, pathParams: [this.#id], owner: this.#owner, query, signal, timeoutMs };
    return new Pages(this.#transport, call, (page: wire.NoteList) => page.notes, true);
  }

  /** Change the text of a note, its kind, or the note that it replaces (null: none); return the note. */
  async correct(note: string | { id: string }, changes: wire.NoteCorrection & CallOptions): Promise<wire.NoteView> {
    const { signal, timeoutMs, ...body } = checkOptions("notes.correct", changes, [...CORRECTION_FIELDS, ...CALL_OPTIONS]);
    return await this.#transport.request({ ...this.#buildCall(this.#routes.correct, note), body, signal, timeoutMs });
  }

  /** Erase a note, and return whether it existed. Its message stays, and a note that it replaced is current again. */
  async forget(note: string | { id: string }, options: CallOptions = {}): Promise<boolean> {
    options = checkOptions("notes.forget", options);
    return await this.#transport.delete({ ...options, ...this.#buildCall(this.#routes.forget, note) });
  }

  #buildCall(route: routes.Route, note: string | { id: string }): ApiCall {
    return { route, pathParams: [this.#id, extractId(note)], owner: this.#owner };
  }
}

/** The state and settings of learning for the tenant: `engram.learning`. */
export class Learning {
  #transport: Transport;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Return the model, the result of its check, the tenant's settings, today's tokens, and what was skipped or dropped. */
  async status(options: CallOptions = {}): Promise<wire.LearningStatus> {
    return await this.#transport.request({ ...checkOptions("learning.status", options), route: routes.GET_LEARNING });
  }

  /** Change the given settings, and return the new state. Existing notes stay until their messages are read again. */
  async configure(changes: wire.LearningSettingsChange & CallOptions): Promise<wire.LearningStatus> {
    const { signal, timeoutMs, ...body } = checkOptions("learning.configure", changes, [...SETTINGS_FIELDS, ...CALL_OPTIONS]);
    if (body.excluded_kinds !== undefined) body.excluded_kinds = toArray("excluded_kinds", body.excluded_kinds);
    return await this.#transport.request({ route: routes.CHANGE_LEARNING, body, signal, timeoutMs });
  }
}

/** Return the call that has the unread messages of a session or user read. */
export function buildLearnCall(route: routes.Route, id: string, options: LearnOptions): ApiCall {
  const { signal, timeoutMs, again, skipped, until, after } = options;
  const wait = options.wait ?? LEARN_WAIT_S;
  checkNumber("wait", wait);
  checkType("again", again, "boolean");
  checkType("skipped", skipped, "boolean");
  const query = { wait, again, skipped, until, after };
  return { route, pathParams: [id], query, workMs: 1000 * Math.max(0, wait), signal, timeoutMs };
}

/** Return the call for an answer from the memory of a session or user. */
export function buildAnswerCall(
  route: routes.Route,
  id: string,
  question: string,
  options: AnswerOptions & { scope?: Scope },
): ApiCall {
  checkType("question", question, "string");
  const { signal, timeoutMs, now, ...rest } = options;
  const body = { question, ...rest, ...(now === undefined ? {} : { now: formatTime(now) }) };
  return { route, pathParams: [id], body, workMs: ANSWER_WORK_MS, spendsTokens: true, signal, timeoutMs };
}
