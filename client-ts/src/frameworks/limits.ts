/** Makes a message one that a node accepts. A refused one would be offered again in every later turn. Pure. */

import { type ChatMessage, extractText } from "./messages.ts";

const TEXT_BYTES_MAX = 1024 * 1024;
/** What a node keeps of a message's JSON, less some room for other fields. */
const JSON_BYTES_MAX = 2 * 1024 * 1024 - 4096;
/** What is kept of a text that is too long. No prompt has room for more. */
const KEPT_CHARACTERS = 200_000;

/** Fields with a file, which is limited when it is encoded, and would be broken if it were cut. */
const FILE_FIELDS = ["image_url", "file"];

const encoder = new TextEncoder();

/** Return a text with the replacement character for each half of one, as `slice` leaves of an emoji. */
export function mendText(text: string): string {
  return text.toWellFormed();
}

/** Return a message with mended texts. If it is too large, the middle of its long texts is left out, and marked. */
export function fitMessage(message: ChatMessage): ChatMessage {
  const mended = mapTexts(message, mendText);
  let fitted = mended;
  for (let length = KEPT_CHARACTERS; length > 100 && isTooLarge(fitted); length /= 2) {
    fitted = mapTexts(mended, (text) => shorten(text, Math.floor(length / 2)));
  }
  return fitted;
}

function isTooLarge(message: ChatMessage): boolean {
  return exceeds(extractText(message.content), TEXT_BYTES_MAX) || exceeds(JSON.stringify(message), JSON_BYTES_MAX);
}

function exceeds(text: string, bytesMax: number): boolean {
  return 3 * text.length > bytesMax && encoder.encode(text).length > bytesMax;
}

function shorten(text: string, endLength: number): string {
  const omitted = text.length - 2 * endLength;
  if (omitted <= 0) return text;
  return mendText(`${text.slice(0, endLength)}\n[… ${omitted} characters not stored …]\n${text.slice(-endLength)}`);
}

function mapTexts<T>(value: T, change: (text: string) => string): T {
  if (typeof value === "string") return change(value) as T;
  if (Array.isArray(value)) return value.map((each) => mapTexts(each, change)) as T;
  if (value?.constructor !== Object) return value;
  const fields = Object.entries(value).map((
    [name, each],
  ) => [name, mapTexts(each, FILE_FIELDS.includes(name) ? mendText : change)]);
  return Object.fromEntries(fields);
}
