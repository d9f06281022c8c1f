/** Files of a user or an agent, whose passages contexts show. */

import { CALL_OPTIONS, checkOptions, describeType, OWNER_IDS, READ_OPTIONS } from "./arguments.ts";
import { type AsOf, type CallOptions, checkIdentifier, type OwnerIds } from "./call.ts";
import { InvalidError, TooLargeError } from "./errors.ts";
import { Pages } from "./pagination.ts";
import { type MessageHits, toMessageHits } from "./results.ts";
import * as routes from "./routes.ts";
import { buildSearchCall, pickOwnerIds } from "./search_context.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

/** A node's limit. */
const UPLOAD_BYTES_MAX = 50 * 1024 * 1024;

/** How long a node may take for a file. */
const UPLOAD_WORK_MS = 150_000;

/** The content of a file. A string is its text, not a path. */
export type FileContent = Blob | ArrayBuffer | ArrayBufferView | string;

export interface FileAddOptions extends CallOptions {
  /** false: throw a `ConflictError` if the name has other content. For a name that nobody chose, such as that of an upload. */
  replaces?: boolean;
}

export interface FileSearchOptions extends CallOptions {
  /** Adds that agent's files to a user's. */
  agent_id?: string;
  top_k?: number;
  explain?: boolean;
}

/** The files of one owner: `user.files`, `engram.files({ agent_id })`. The node keeps their text, not the uploads. */
export class Files {
  #transport: Transport;
  #owner: OwnerIds & { project?: string };

  constructor(transport: Transport, owner: OwnerIds & { project?: string }) {
    this.#transport = transport;
    this.#owner = pickOwnerIds(checkOptions("engram.files", owner, [...OWNER_IDS, "project"]));
    if (!Object.keys(this.#owner).length) throw new InvalidError("files have an owner; pass { user_id } or { agent_id }");
    if (owner.project !== undefined && owner.project !== null) this.#owner.project = owner.project;
    for (const [field, id] of Object.entries(this.#owner)) checkIdentifier(field, id);
  }

  /**
   * Store a file of up to 50 MiB in place of the one with the same name, and return when it can be found. After an error the old
   * version stays.
   */
  async add(name: string, content: FileContent, options: FileAddOptions = {}): Promise<wire.FileStored> {
    const { replaces, ...callOptions } = checkOptions("files.add", options, ["replaces", ...CALL_OPTIONS]);
    if (typeof name !== "string") {
      throw new InvalidError(`name is ${describeType(name)}; pass the name first, then the content`);
    }
    const query = { ...this.#owner, replaces };
    const call = { ...callOptions, route: routes.PUT_FILE, pathParams: [name], query, writtenIds: [name] };
    const headers = { "Content-Type": "application/octet-stream" };
    return await this.#transport.request({ ...call, headers, body: await toBytes(name, content), workMs: UPLOAD_WORK_MS });
  }

  /** Return the files in the order of their names; with `prefix`, those whose names begin with it. */
  list(options: { prefix?: string; as_of?: AsOf } & CallOptions = {}): Pages<wire.FileView> {
    const { signal, timeoutMs, ...query } = checkOptions("files.list", options, ["prefix", "as_of", ...READ_OPTIONS]);
    const call = { route: routes.LIST_FILES, query: { ...query, ...this.#owner }, signal, timeoutMs };
    return new Pages(this.#transport, call, (page: wire.FileList) => page.files);
  }

  /** Return the text of a file, in which a form feed ends each page, or of one `page`, counted from 1. */
  async read(
    file: string | { name: string },
    options: { page?: number; as_of?: AsOf } & CallOptions = {},
  ): Promise<wire.FileText> {
    const { signal, timeoutMs, ...query } = checkOptions("files.read", options, ["page", "as_of", ...READ_OPTIONS]);
    const call = { route: routes.GET_FILE, pathParams: [extractName(file)], query: { ...query, ...this.#owner } };
    return await this.#transport.request({ ...call, signal, timeoutMs });
  }

  /** Return the passages that fit a query best, best first, also unrelated ones. */
  async search(query: string, options: FileSearchOptions = {}): Promise<MessageHits> {
    options = checkOptions("files.search", options, ["agent_id", "top_k", "explain", ...CALL_OPTIONS]);
    const ownerOptions = { ...options, ...this.#owner, ...pickOwnerIds(options) };
    return toMessageHits(await this.#transport.request(buildSearchCall(routes.SEARCH_FILES, [], query, ownerOptions)));
  }

  /** Erase a whole file with all its versions, and return whether it existed. */
  async forget(file: string | { name: string }, options: CallOptions = {}): Promise<boolean> {
    const call = { route: routes.DELETE_FILE, pathParams: [extractName(file)], query: { ...this.#owner } };
    return await this.#transport.delete({ ...checkOptions("files.forget", options), ...call });
  }
}

function extractName(file: string | { name: string }): string {
  const name = typeof file === "string" ? file : file?.name;
  if (typeof name === "string") return name;
  throw new InvalidError(`name is ${describeType(file)}; it takes the name of a file, as list shows it, or a hit's file`);
}

/** Return bytes, which can be sent again at a retry. Not `instanceof`: a value may come from another realm, as in test runners. */
async function toBytes(name: string, content: FileContent): Promise<Uint8Array> {
  if (typeof content === "string") content = new TextEncoder().encode(content);
  const isBlob = typeof (content as Blob)?.arrayBuffer === "function";
  const size = isBlob ? (content as Blob).size : (content as ArrayBuffer)?.byteLength;
  if (typeof size !== "number") {
    throw new InvalidError(`the content is ${describeType(content)}; it takes a Blob, a File, bytes or a text`);
  }
  if (size > UPLOAD_BYTES_MAX) {
    const detail = `${JSON.stringify(name)} has ${size} bytes; a file may have ${UPLOAD_BYTES_MAX} (50 MiB)`;
    throw new TooLargeError(detail, { code: "too_large" });
  }
  if (ArrayBuffer.isView(content)) return new Uint8Array(content.buffer, content.byteOffset, size);
  return new Uint8Array(isBlob ? await (content as Blob).arrayBuffer() : content as ArrayBuffer);
}
