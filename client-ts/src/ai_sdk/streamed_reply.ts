/** Puts a reply together from the parts of its stream. Pure. */

// deno-lint-ignore-file no-explicit-any -- the types of the SDK differ from version to version

import { isFailure } from "./parts.ts";

/** The types of the parts in which words or thinking are streamed. */
export const TEXT_EVENT = /^(text|reasoning)-(start|delta|end)$/;

export class StreamedReply {
  /** As `doGenerate` would have returned it. */
  readonly content: any[] = [];
  /** The stream's last part, which has the usage; undefined if the stream broke off. */
  finish: any;
  hasFailed = false;
  #openParts = new Map<string, any>();

  add(part: any): void {
    const [, type, phase] = TEXT_EVENT.exec(part.type) ?? [];
    if (type) this.#extend(type, phase === "start", part);
    else if (["tool-call", "tool-result", "file", "custom"].includes(part.type)) this.content.push(part);
    else if (part.type === "finish") this.finish = part;
    this.hasFailed ||= isFailure(part);
  }

  get text(): string {
    return this.content.map((part) => part.type === "text" ? part.text : "").join("");
  }

  /** As in the SDK, the last metadata of a part counts. */
  #extend(type: string, isStart: boolean, { id, delta = "", providerMetadata }: any): void {
    const key = `${type} ${id}`;
    if (isStart || !this.#openParts.has(key)) {
      this.content.push({ type, text: "" });
      this.#openParts.set(key, this.content.at(-1));
    }
    const open = this.#openParts.get(key);
    open.text += delta;
    if (providerMetadata) open.providerMetadata = providerMetadata;
  }
}
