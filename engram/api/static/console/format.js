// Formatting of numbers, times and API codes for display.

export const DAY_MS = 86_400_000;

/** The `model` of the notes of `engram demo`, and the beginning of its request ids. */
export const SAMPLE_MARK = "engram-demo";

/** @type {Record<string, string>} */
export const SECTION_LABELS = {
  today: "date",
  core: "pinned facts",
  knowledge: "statements",
  profile: "profile",
  wishes: "standing instructions",
  summaries: "summaries",
  files: "files",
  memories: "memories",
  conversation: "conversation",
};

/**
 * Return the dependencies that are down. An optional one that is still starting does not count.
 *
 * @param {import("./answers.d.ts").DependencyView[]} dependencies
 */
export function listFailedDependencies(dependencies) {
  return dependencies.filter((dependency) =>
    !dependency.ready && (dependency.required || dependency.detail !== "not open yet")
  );
}

/** @type {Record<string, string>} */
export const EVENT_LABELS = {
  SessionCreated: "session created",
  MessageAppended: "message",
  SessionChanged: "session updated",
  OwnerChanged: "owner changed",
  MessageEdited: "message edited",
  MessageEmbedded: "vectors",
  MessageDeleted: "message forgotten",
  FactPinned: "fact",
  FactUnpinned: "fact forgotten",
  MessagesSummarized: "summary",
  SessionDeleted: "session forgotten",
  VisibilityChanged: "visibility",
  WorkAbandoned: "job abandoned",
  RecordPut: "document",
  RecordDeleted: "forgotten",
  SessionExpired: "session expired",
  UserForgotten: "user forgotten",
};

/**
 * Format a statement as a sentence.
 *
 * @param {string} subject
 * @param {string} relation
 * @param {string} object
 */
export function formatStatement(subject, relation, object) {
  const text = `${subject === "user" ? "" : subject} ${relation.replaceAll("_", " ")}: ${object}`.trim();
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** @param {string} text */
export function truncate(text, lengthMax = 80) {
  return text.length > lengthMax ? `${text.slice(0, lengthMax - 2)}…` : text;
}

// Formatted by hand, because creating the first Intl formatter of each kind delays the page by tens of milliseconds.

/** @param {number} value */
export function formatNumber(value) {
  const [integer, fraction] = String(Number(value.toFixed(2))).split(".");
  return integer.replace(/\B(?=(\d{3})+$)/g, ",") + (fraction ? `.${fraction}` : "");
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function formatCount(count, noun) {
  return `${formatNumber(count)} ${count === 1 ? noun : `${noun.replace(/y$/, "ie")}s`}`;
}

const TIME_UNITS = /** @type {const} */ ([["day", 86_400], ["hour", 3600], ["minute", 60], ["second", 1]]);

/**
 * Return how long ago a time was.
 *
 * @param {string} time
 * @param {number} [now]
 */
export function formatRelativeTime(time, now = Date.now()) {
  const seconds = Math.round((Date.parse(time) - now) / 1000);
  const [unit, size] = TIME_UNITS.find(([, size]) => Math.abs(seconds) >= size) ?? ["second", 1];
  return new Intl.RelativeTimeFormat("en", { numeric: "auto" }).format(Math.trunc(seconds / size), unit);
}

const FULL_MONTHS = "January February March April May June July August September October November December".split(" ");
const MONTHS = FULL_MONTHS.map((month) => month.slice(0, 3));

const WEEKDAYS = ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/** @param {Date} date */
function startOfDay(date) {
  return new Date(date.getFullYear(), date.getMonth(), date.getDate()).getTime();
}

/**
 * Format a day as "Today", "Yesterday", a weekday or a date.
 *
 * @param {string} time
 * @param {Date} [now]
 */
export function formatDay(time, now = new Date()) {
  const date = new Date(time);
  const days = Math.round((startOfDay(now) - startOfDay(date)) / DAY_MS);
  if (days === 0) return "Today";
  if (days === 1) return "Yesterday";
  if (days > 1 && days < 7) return WEEKDAYS[date.getDay()];
  return formatDate(time, now);
}

/**
 * @param {string} time
 * @param {Date} [now]
 */
export function formatDate(time, now = new Date()) {
  const date = new Date(time);
  return `${date.getDate()} ${MONTHS[date.getMonth()]}${
    date.getFullYear() === now.getFullYear() ? "" : ` ${date.getFullYear()}`
  }`;
}

/**
 * Return the list heading for a time: the older it is, the longer the period.
 *
 * @param {string} time
 * @param {Date} [now]
 */
export function formatPeriod(time, now = new Date()) {
  const date = new Date(time);
  const days = Math.round((startOfDay(now) - startOfDay(date)) / DAY_MS);
  if (days < 2) return formatDay(time, now);
  if (days < 7) return "This week";
  return `${FULL_MONTHS[date.getMonth()]}${date.getFullYear() === now.getFullYear() ? "" : ` ${date.getFullYear()}`}`;
}

/** @param {string} time */
export function formatTime(time) {
  const date = new Date(time);
  return `${`${date.getHours()}`.padStart(2, "0")}:${`${date.getMinutes()}`.padStart(2, "0")}`;
}

/** @param {string} time */
export function formatDayAndTime(time) {
  return `${formatDay(time)}, ${formatTime(time)}`;
}

/**
 * Format a time as briefly as possible: the time of day for today, otherwise the date.
 *
 * @param {string} time
 */
export function formatShortTime(time) {
  const seconds = (Date.now() - Date.parse(time)) / 1000;
  if (seconds >= 0 && seconds < 60) return "now";
  if (seconds >= 0 && seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return formatDay(time) === "Today" ? formatTime(time) : formatDate(time);
}

/** @param {string} time */
export function formatDateTime(time) {
  const date = new Date(time);
  const [hour, minute, second] = [date.getHours(), date.getMinutes(), date.getSeconds()].map((part) =>
    `${part}`.padStart(2, "0")
  );
  return `${date.getDate()} ${MONTHS[date.getMonth()]} ${date.getFullYear()}, ${hour}:${minute}:${second}`;
}

/**
 * Describe a tool call: its name as words, and its arguments.
 *
 * @param {string} name
 * @param {unknown} input
 */
export function describeToolCall(name, input) {
  const argumentsText = listArguments(input).map(
    ([key, text]) => /^\d|^(true|false)$/.test(text) ? `${key.replaceAll("_", " ")} ${text}` : text,
  ).join(", ");
  return { action: name.replaceAll(/[_-]+/g, " ").replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase(), argumentsText };
}

/**
 * Name the arguments of a look-up. A strict tool gets all of them, so the unused ones are left out.
 *
 * @param {unknown} input
 */
export function describeLookUp(input) {
  const used = listArguments(input).filter(([key, text]) => !["brief false", "offset 0"].includes(`${key} ${text}`));
  return used.map(([key, text]) => key ? `${key}: ${text}` : text).join(", ");
}

/**
 * Return the names and texts of the arguments that have a value.
 *
 * @param {unknown} input
 */
function listArguments(input) {
  let parsed = input;
  try {
    parsed = typeof input === "string" ? JSON.parse(input) : input;
  } catch {
    // shown as it is
  }
  /** @type {[string, unknown][]} */
  const values = parsed && typeof parsed === "object" ? Object.entries(parsed) : [["", parsed]];
  return values.filter(([, value]) => value !== null && value !== "" && value !== undefined).map(
    ([key, value]) => [key, typeof value === "object" ? JSON.stringify(value) : String(value)],
  );
}
