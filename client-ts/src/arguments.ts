/** Checks of arguments and options: plain JavaScript has no compiler to do it, and a misspelled option must not pass unnoticed. */

import { formatValue } from "./call.ts";
import { InvalidError } from "./errors.ts";

/** Options of every call. */
export const CALL_OPTIONS: readonly string[] = ["signal", "timeoutMs"];

/** Options of the reads that pass their options to the node as query parameters. */
export const READ_OPTIONS: readonly string[] = [...CALL_OPTIONS, "min_index", "consistency"];

export const OWNER_IDS: readonly string[] = ["user_id", "agent_id"];

/** Names in the Python client and in other libraries that do not resemble ours. */
const SYNONYMS = new Map([
  ["limit", "top_k"],
  ["since", "valid_from"],
  ["until", "valid_to"],
  ["time", "at"],
  ["date", "at"],
  ["token", "key"],
  ["host", "url"],
  ["endpoint", "url"],
]);

/** Return the field names of a type. The compiler checks that none is missing. */
export function fieldNames<T>(fields: Record<keyof T, true>): readonly string[] {
  return Object.keys(fields);
}

/** Return the options of `method`, or throw if they are no object or have a field other than `names` and `tolerated`. */
export function checkOptions<T>(
  method: string,
  options: T,
  names = CALL_OPTIONS,
  tolerated: readonly string[] = [],
): NonNullable<T> {
  if (options === undefined || options === null) return {} as NonNullable<T>;
  if (Object.prototype.toString.call(options) !== "[object Object]") {
    throw new InvalidError(
      `${method} got ${describeType(options)} in place of its options; it takes ${describeOptions(names)}`,
    );
  }
  const [unknown] = findUnknownOptions(options, [...names, ...tolerated]);
  if (unknown !== undefined) throw new InvalidError(formatUnknownOptionError(method, unknown, names));
  const { signal, timeoutMs } = options as { signal?: AbortSignal | null; timeoutMs?: number | null };
  if (signal && typeof signal.throwIfAborted !== "function") {
    throw new InvalidError(`signal is ${describeType(signal)}; it takes an AbortSignal, such as controller.signal`);
  }
  if (timeoutMs !== undefined && timeoutMs !== null && !(timeoutMs > 0)) {
    throw new InvalidError(`timeoutMs is ${formatValue(timeoutMs)}; it takes milliseconds, more than 0`);
  }
  return options;
}

/** Throw if a method that takes no further arguments got one. */
export function checkNoExtraArguments(method: string, extra: readonly unknown[]): void {
  for (const argument of extra) checkOptions(method, argument, []);
}

/** Return the options that have a value and are not among `names`. */
export function findUnknownOptions(options: object, names: readonly string[]): string[] {
  return Object.entries(options).filter(([name, value]) => value !== undefined && !names.includes(name)).map(([name]) => name);
}

function formatUnknownOptionError(method: string, name: string, names: readonly string[]): string {
  const nearest = findNearestName(name, names) ?? findOverlappingName(name, names);
  return `${method} has no option ${formatValue(name)}${nearest ? `; did you mean "${nearest}"? It` : "; it"} takes ${
    describeOptions(names)
  }`;
}

function describeOptions(names: readonly string[]): string {
  return names.length ? `an object with ${names.join(", ")}` : "no options";
}

/** Return the name that `name` is a misspelling or a synonym of; undefined if there is none. */
export function findNearestName(name: string, names: readonly string[]): string | undefined {
  const synonym = SYNONYMS.get(name);
  if (synonym && names.includes(synonym)) return synonym;
  const distances = names.map((candidate) => editDistance(normalizeName(name), normalizeName(candidate)));
  const minDistance = Math.min(...distances);
  return minDistance <= Math.min(2, name.length / 2) ? names[distances.indexOf(minDistance)] : undefined;
}

/** Return a name that begins or ends with `name`, or the other way round: `timeoutMs` for `timeout`, `url` for `baseUrl`. */
function findOverlappingName(name: string, names: readonly string[]): string | undefined {
  const isPrefixOrSuffix = (part: string, whole: string) => part.length > 2 && (whole.startsWith(part) || whole.endsWith(part));
  return names.find((candidate) =>
    isPrefixOrSuffix(normalizeName(name), normalizeName(candidate)) ||
    isPrefixOrSuffix(normalizeName(candidate), normalizeName(name))
  );
}

function normalizeName(name: string): string {
  return name.slice(0, 64).toLowerCase().replace(/[_-]/g, "");
}

function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, column) => column);
  for (const character of a) {
    const next = [row[0]! + 1];
    for (let column = 0; column < b.length; column++) {
      next.push(Math.min(next[column]! + 1, row[column + 1]! + 1, row[column]! + Number(character !== b[column])));
    }
    row = next;
  }
  return row.at(-1)!;
}

/** Throw if an optional value is of none of these types. The error does not repeat the value: it may be a key. */
export function checkType(name: string, value: unknown, ...types: string[]): void {
  if (value === undefined || value === null || types.some((type) => typeof value === type)) return;
  throw new InvalidError(`${name} is ${describeType(value)}; it takes a ${types.join(" or a ")}`);
}

/** Throw unless a value is a number or a numeric string, such as an environment variable. */
export function checkNumber(name: string, value: unknown): void {
  if ((typeof value === "number" || (typeof value === "string" && value)) && !Number.isNaN(Number(value))) return;
  throw new InvalidError(`${name} is ${Number.isNaN(value) ? "NaN" : formatValue(value)}; it takes a number`);
}

/** Return the items of an array or of another iterable. */
export function toArray<T>(name: string, values: Iterable<T>): T[] {
  if (typeof values !== "string" && typeof values?.[Symbol.iterator] === "function") return [...values];
  throw new InvalidError(`${name} is ${formatValue(values)}; it takes a list: [...]`);
}

/** Name the type of a value, for an error that must not repeat the value. */
export function describeType(value: unknown): string {
  if (value === undefined || value === null) return String(value);
  const kind = typeof value === "object" ? value.constructor?.name ?? "object" : typeof value;
  return `${/^[aeio]/i.test(kind) ? "an" : "a"} ${kind}`;
}

export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
