/** Forgetting a subject: list what mentions it, then erase that list. */

import { checkOptions } from "./arguments.ts";
import { type ApiCall, type CallOptions, formatValue, type OwnerIds } from "./call.ts";
import { InvalidError } from "./errors.ts";
import * as routes from "./routes.ts";
import type { Transport } from "./transport.ts";
import type * as wire from "./wire.ts";

/** The node reads all of the owner's memory, or erases thousands of items. */
const WORK_MS = 120_000;

/** The routes of a user's or a session's mentions. */
export interface MentionRoutes {
  find: routes.Route;
  forget: routes.Route;
}

export const USER_MENTION_ROUTES: MentionRoutes = { find: routes.FIND_USER_MENTIONS, forget: routes.FORGET_USER_MENTIONS };
export const SESSION_MENTION_ROUTES: MentionRoutes = {
  find: routes.FIND_SESSION_MENTIONS,
  forget: routes.FORGET_SESSION_MENTIONS,
};

/** What mentions a subject in the memory of a user or of a session: `user.mentions`, `session.mentions`. */
export class Mentions {
  #transport: Transport;
  #routes: MentionRoutes;
  #call: Omit<ApiCall, "route">;

  constructor(transport: Transport, mentionRoutes: MentionRoutes, id: string, owner: OwnerIds = {}) {
    this.#transport = transport;
    this.#routes = mentionRoutes;
    this.#call = { pathParams: [id], owner, workMs: WORK_MS };
  }

  /**
   * Return everything that names a subject, such as "door code", with the replies that repeat it. This erases nothing.
   * `mentions` has what `forget` would erase, and `optional` what may be about something else.
   * With `{ speaker }`, it has the messages with that `name` and the replies to them: a member's turns in a team.
   */
  async find(subject: string | { speaker: string }, options: CallOptions = {}): Promise<wire.MentionList> {
    options = checkOptions("mentions.find", options);
    const body = typeof subject === "object" && subject !== null ? subject : { subject };
    return await this.#transport.request({ ...options, ...this.#call, route: this.#routes.find, body });
  }

  /**
   * Erase the result of `find`, or an array of its items or their `ref`, from the disk; return the counts.
   * What was written or changed after `find` stays. The call is safe to repeat.
   */
  async forget(
    found: wire.MentionList | Array<wire.MentionView | string>,
    options: CallOptions = {},
  ): Promise<wire.MentionsGone> {
    options = checkOptions("mentions.forget", options);
    const mentions = Array.isArray(found) ? found : found?.mentions;
    if (!Array.isArray(mentions)) {
      throw new InvalidError(
        `mentions is ${formatValue(found)}; it takes the result of await mentions.find(subject), or its items`,
      );
    }
    const body = { refs: mentions.map(extractRef) };
    return await this.#transport.request({ ...options, ...this.#call, route: this.#routes.forget, body });
  }
}

function extractRef(mention: wire.MentionView | string): string {
  const ref = typeof mention === "string" ? mention : mention?.ref;
  if (typeof ref === "string") return ref;
  const advice = (mention as wire.MentionView)?.why ?? "Pass items of mentions.find(subject).";
  throw new InvalidError(`nothing was erased, because an item has no ref. ${advice}`);
}
