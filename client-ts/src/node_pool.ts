/** The nodes of one cluster, and the order in which a call tries them. */

import { formatValue } from "./call.ts";
import { InvalidError } from "./errors.ts";

const LOOPBACK_HOSTS = new Set(["localhost", "127.0.0.1", "[::1]"]);

/** So long after it has refused a call as overloaded, a node counts as busy. That is longer than a call's pause. */
const BUSY_MS = 30_000;

/**
 * The addresses, and which node to read from and which one leads. Reads stay with one node, chosen at random at first to balance
 * the load; writes go to the last known leader.
 */
export class NodePool {
  urls: readonly string[];
  /** Those that the program gave. The others were learned from a node. */
  readonly givenUrls: readonly string[];
  #readNode = "";
  #leader = "";
  #hasResponded = false;
  #busyUntilMs = new Map<string, number>();

  constructor(urls: readonly string[]) {
    this.urls = this.givenUrls = [...new Set(urls.map(checkNodeUrl))];
    if (!this.urls.length) throw new InvalidError("url is empty; it takes one address of a node, or several");
  }

  /** Whether the only node is on this machine, and has never answered. */
  get mayBeUnstarted(): boolean {
    return !this.#hasResponded && this.urls.length === 1 && LOOPBACK_HOSTS.has(new URL(this.urls[0]!).hostname);
  }

  /** The node to try first. */
  firstToTry(isWrite: boolean): string {
    // Chosen at the first call: edge workers allow no random numbers while a module loads.
    this.#readNode ||= this.#leader ||= this.urls[Math.floor(Math.random() * this.urls.length)]!;
    return isWrite ? this.#leader : this.#readNode;
  }

  /** Return the other nodes, in the order in which they are tried after `url` has failed. */
  fallbacksAfter(url: string): string[] {
    const index = this.urls.indexOf(url);
    if (index < 0) return [...this.urls]; // it has been forgotten
    return [...this.urls.slice(index + 1), ...this.urls.slice(0, index)];
  }

  /** Record which node responded. */
  recordSuccess(url: string, isWrite: boolean): void {
    this.#hasResponded = true;
    if (isWrite) this.#leader = url;
    else this.#readNode = url;
  }

  /** Record that a node is up, but slow. If it has refused a write, it is also the one that takes them. */
  recordOverload(url: string, isWrite: boolean): void {
    this.#busyUntilMs.set(url, performance.now() + BUSY_MS);
    if (isWrite) this.#leader = url;
  }

  /** Return whether a node has lately refused a call as overloaded. */
  isBusy(url: string): boolean {
    return performance.now() < (this.#busyUntilMs.get(url) ?? 0);
  }

  /** Let later calls begin at another node than one that gave no answer. */
  recordSilence(url: string): void {
    const [following = url] = this.fallbacksAfter(url);
    if (this.#leader === url) this.#leader = following;
    if (this.#readNode === url) this.#readNode = following;
  }

  /** Send writes to the leader that a forwarded response names, if its address is known, and has the same scheme. */
  recordLeader(advertisedUrls: string, forwardedBy: string): void {
    const { protocol } = new URL(forwardedBy);
    const origins = advertisedUrls.split(",").map(normalizeOrigin).filter((origin) => origin.startsWith(protocol));
    this.#leader = this.urls.find((url) => origins.includes(normalizeOrigin(url))) ?? this.#leader;
  }

  /** Add the members that a node listed, except those at an address that only that node's machine can use. */
  addMembers(urls: readonly string[], listedBy: string): void {
    this.urls = [...new Set([...this.urls, ...urls.filter((url) => !isForeignLoopback(url, listedBy))])];
  }

  /** Forget the members that were learned: another program has answered at one's address. */
  returnToGiven(): void {
    this.urls = this.givenUrls;
    if (!this.urls.includes(this.#leader)) this.#leader = this.urls[0]!;
    if (!this.urls.includes(this.#readNode)) this.#readNode = this.urls[0]!;
  }
}

/** Return whether a node that was reached over a network names a loopback address. In a container, that is the app's own. */
export function isForeignLoopback(url: string, namedBy: string): boolean {
  return isLoopback(url) && !isLoopback(namedBy);
}

function isLoopback(url: string): boolean {
  return /^https?:\/\/(127(\.\d+){3}|0\.0\.0\.0|\[::1?\]|.+\.localhost)(:\d+)?$/.test(normalizeOrigin(url));
}

/** Return the scheme, host and port of a URL in a form that can be compared; empty if it is malformed. */
function normalizeOrigin(text: string): string {
  try {
    const url = new URL(text);
    if (url.hostname === "localhost") url.hostname = "127.0.0.1";
    return url.origin;
  } catch {
    return "";
  }
}

/** Return the URL of a node without a trailing slash. */
function checkNodeUrl(url: string): string {
  const text = String(url).trim().replace(/\/+$/, "");
  try {
    const { protocol, search, hash } = new URL(text);
    if (/^https?:$/.test(protocol) && !search && !hash) return text;
  } catch { /* the error below says it */ }
  throw new InvalidError(`url is ${formatValue(url)}; it takes http://HOST:PORT, or https://`);
}
