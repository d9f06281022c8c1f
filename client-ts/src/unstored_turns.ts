/** The turns that a client could not store. It keeps them in memory, and sends them when the node is back. As in the Python client. */

import type { ShownChat } from "./wire.ts";

const TURNS_MAX = 1_000;
const CHARACTERS_MAX = 64 * 1024 * 1024;

/** A call sends all of its own user's turns, and so many of the others. */
const OTHER_USERS_TURNS_MAX = 3;

interface TurnSession {
  readonly id: string;
  readonly userId: string | undefined;
  warn(warning: string): void;
}

/** A chat as the app showed it after a turn. */
export interface UnstoredTurn<Session extends TurnSession> {
  session: Session;
  messages: readonly object[];
  intent: ShownChat["intent"];
  endedAtMs: number;
}

export class UnstoredTurns<Session extends TurnSession> {
  /** Oldest first, with their sizes. */
  #turns = new Map<UnstoredTurn<Session>, number>();

  /** Keep a turn. Beyond the limits, the oldest ones are dropped. */
  add(turn: UnstoredTurn<Session>): void {
    this.#turns.set(turn, JSON.stringify(turn.messages).length);
    for (const oldest of this.#turns.keys()) {
      if (this.#turns.size <= TURNS_MAX && this.#turns.values().reduce((sum, size) => sum + size) <= CHARACTERS_MAX) return;
      this.remove(oldest);
      reportDropped(oldest, `a client keeps ${TURNS_MAX} turns and ${CHARACTERS_MAX} characters at most`);
    }
  }

  has(turn: UnstoredTurn<Session>): boolean {
    return this.#turns.has(turn);
  }

  remove(turn: UnstoredTurn<Session> | undefined): void {
    this.#turns.delete(turn!);
  }

  /** Return the turns to send before one of this session. */
  listDue({ id, userId }: Session): UnstoredTurn<Session>[] {
    const isOwn = ({ session }: UnstoredTurn<Session>) => session.id === id || (userId && session.userId === userId);
    const turns = [...this.#turns.keys()];
    return [...turns.filter(isOwn), ...turns.filter((turn) => !isOwn(turn)).slice(0, OTHER_USERS_TURNS_MAX)];
  }
}

export function reportDropped({ session }: UnstoredTurn<TurnSession>, reason: string): void {
  session.warn(`a turn of ${session.id} from an outage is not stored: ${reason}`);
}
