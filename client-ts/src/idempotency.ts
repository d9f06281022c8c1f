/** Headers by which a node recognizes the attempts of one call: an attempt can arrive after its retry, and after later writes. */

import { newId } from "./identifiers.ts";
import { DELETE_MESSAGES, REWIND, type Route } from "./routes.ts";

const CHANGING_POST = /\/(rewind|mentions\/forget|knowledge|documents\/batch|merge)$/;

/**
 * Return a function that builds these headers for each attempt, given the age of the call. A call that can erase or replace something
 * gets a name, so that it counts once. One that erases messages by their position also tells its age, so that it spares later ones.
 */
export function nameRequest(route: Route): (ageMs: number) => Record<string, string> {
  const [method, path, isWrite] = route;
  if (!isWrite || (method === "POST" && !CHANGING_POST.test(path))) return () => ({});
  const name = { "Idempotency-Key": newId() };
  const isByPosition = route === REWIND || route === DELETE_MESSAGES;
  return (ageMs) => isByPosition ? { ...name, "Engram-Age-Ms": String(Math.floor(ageMs)) } : name;
}
