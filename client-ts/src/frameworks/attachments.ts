/** Carries the pictures and files of a framework's messages through a prompt. Pure. */

import { extractText, getFileUrl, type Part } from "./messages.ts";

/** Maximum Base64 length of the files in one message: a node stores up to 2 MiB per message. */
const FILES_LENGTH_MAX = 1_500_000;

const DATA_URL = /^data:([^;,]{0,200})[^,]{0,200};base64,/;

/** A file. It has neither `data` nor `url` if only its provider knows it. */
export interface Attachment {
  mediaType: string;
  filename?: string;
  /** Bytes, or Base64. */
  data?: string | Uint8Array;
  url?: string;
}

/** Converts the contents of one call's messages, and then gives the framework its own parts back for those of the prompt. */
export class Attachments<Original> {
  #originals = new Map<string, Original>();

  /** Return the content that stores a message's parts. `read` gives a part's text or file. */
  encode(originals: readonly Original[], read: (part: Original) => string | Attachment): string | Part[] {
    const values = originals.map(read);
    const parts = encodeParts(values);
    if (values.every((value) => typeof value === "string")) return extractText(parts);
    for (const [position, part] of parts.entries()) {
      if (typeof values[position] !== "string") this.#originals.set(getKey(part), originals[position]!);
    }
    return parts.filter((part) => part.type !== "text" || part.text.trim());
  }

  /** Return the part that the app sent in this call. So the model also gets a file that was too large to store. */
  findOriginal(part: Part): Original | undefined {
    return this.#originals.get(getKey(part));
  }
}

/** Return a part for each text and file. A file that cannot be stored becomes a text with its description. */
function encodeParts(values: readonly (string | Attachment)[]): Part[] {
  let remaining = FILES_LENGTH_MAX;
  return values.map((value): Part => {
    if (typeof value === "string") return { type: "text", text: value };
    const file = value.url?.startsWith("data:") ? { ...value, ...parseFileUrl(value.url) } : value;
    const isImage = file.mediaType.startsWith("image");
    const link = isImage ? file.url : undefined;
    const length = link?.length ?? measureBase64(file.data);
    if (!length || length > remaining) {
      const description = describeFile(file);
      return { type: "text", text: description ? `[file not stored: ${description}]` : "[file not stored]" };
    }
    remaining -= length;
    const url = link ?? `data:${file.mediaType};base64,${typeof file.data === "string" ? file.data : file.data!.toBase64()}`;
    return isImage
      ? { type: "image_url", image_url: { url } }
      : { type: "file", file: { filename: file.filename, file_data: url } };
  });
}

/** Return the text or the file that a part of a prompt has. */
export function decodePart(part: Part): string | Attachment {
  if (part.type === "text") return part.text;
  const url = getFileUrl(part);
  if (!url) return "[file]";
  const filename = part.type === "file" ? part.file.filename : undefined;
  return { mediaType: part.type === "file" ? "application/pdf" : "image/*", filename, ...parseFileUrl(url) };
}

/** Return the link to a file of a prompt, or a data URL. */
export function formatFileUrl({ mediaType, data, url }: Attachment): string {
  return url ?? `data:${mediaType};base64,${data}`;
}

function parseFileUrl(url: string): Partial<Attachment> {
  const match = DATA_URL.exec(url);
  return match ? { mediaType: match[1]!, data: url.slice(match[0].length), url: undefined } : { url };
}

/** The size tells apart two files of one name, as pasted pictures have. */
function describeFile({ url, filename, mediaType, data }: Attachment): string {
  const name = url && !url.startsWith("data:") ? url : filename ?? mediaType;
  const bytes = measureBase64(data) / 4 * 3;
  return bytes ? `${name}, ${Math.round(bytes)} bytes` : name;
}

function getKey(part: Part): string {
  return part.type === "text" ? part.text : getFileUrl(part) ?? "";
}

function measureBase64(data: Attachment["data"] = ""): number {
  return typeof data === "string" ? data.length : 4 * Math.ceil(data.length / 3);
}
