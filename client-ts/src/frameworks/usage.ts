/** Adds up what the calls of a model have cost. Pure. */

import { isObject } from "../arguments.ts";

/** Return the sum of two counts of tokens, field by field. Lists are joined, and of other values the last one stays. */
export function addUsage<Usage>(earlier: Usage | undefined, later: Usage): Usage {
  if (typeof earlier === "number" && typeof later === "number") return earlier + later as Usage;
  if (Array.isArray(earlier) && Array.isArray(later)) return [...earlier, ...later] as Usage;
  if (!isObject(earlier) || !isObject(later)) return later ?? earlier as Usage;
  const names = Object.keys({ ...earlier, ...later });
  return Object.fromEntries(names.map((name) => [name, addUsage(earlier[name], later[name])])) as Usage;
}
