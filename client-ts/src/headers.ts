/** The headers that a client sends with every request. Errors omit values, which may be secrets. */

import { InvalidError } from "./errors.ts";

const PER_REQUEST_HEADERS = [
  "content-length",
  "content-type",
  "engram-consistency",
  "engram-min-index",
  "engram-min-index-cluster",
  "idempotency-key",
  "transfer-encoding",
];

/** Return a function that builds the headers for each request. `folderKey` is that of a node that a program started. */
export function createHeaderProvider(
  key: string | (() => string | Promise<string>) | undefined,
  tenant: string | undefined,
  extra: Readonly<Record<string, string>> = {},
  folderKey?: string,
): () => Promise<Record<string, string>> {
  if (typeof key === "string") key = checkWord("key", key.trim()); // a key from a file ends with a line break
  const reserved = [
    ...PER_REQUEST_HEADERS,
    ...(key ? ["authorization"] : []),
    ...(folderKey ? ["x-api-key"] : []),
    ...(tenant === undefined ? [] : ["engram-tenant"]),
  ];
  const fixed = checkExtraHeaders(extra, reserved);
  if (folderKey) fixed["X-API-Key"] = checkWord("the key in url", folderKey);
  if (tenant !== undefined) fixed["Engram-Tenant"] = checkWord("tenant", tenant);
  return async () => {
    const currentKey = typeof key === "function" ? checkWord("key", await key()) : key;
    return currentKey ? { ...fixed, Authorization: `Bearer ${currentKey}` } : { ...fixed };
  };
}

/** Check the caller's headers, and return a copy. */
function checkExtraHeaders(extra: Readonly<Record<string, string>>, reserved: readonly string[]): Record<string, string> {
  if (typeof extra !== "object" || extra === null || Symbol.iterator in extra) {
    throw new InvalidError('headers takes a plain object, such as { "X-Cell": "a" }');
  }
  for (const [name, value] of Object.entries(extra)) {
    if (!/^[-!#$%&'*+.^_`|~0-9A-Za-z]+$/.test(name)) {
      throw new InvalidError('headers has a name that no header can have; it takes letters, digits and -, as in "X-Cell"');
    }
    if (typeof value !== "string" || !/^[!-~]([ -~]*[!-~])?$/.test(value)) {
      throw new InvalidError(`the value of the header "${name}" takes printable ASCII, without spaces at its ends`);
    }
    if (reserved.includes(name.toLowerCase())) throw new InvalidError(`headers has "${name}", which the client sets itself`);
  }
  return { ...extra };
}

function checkWord(name: string, value: string): string {
  if (/^[!-~]+$/.test(value)) return value;
  throw new InvalidError(`${name} is empty or has a space or an unusual character; it takes printable ASCII without spaces`);
}
