// A connection carries up to `max_calls` calls. If idle workers took them all, renewals and appends
// would wait for them.
const MAX_TURNS = 32;

type Begin = () => void;

/** Limits the calls with which the workers of one client wait for the jobs of each consumer. */
export class Turns {
  readonly #lines = new Map<string, { active: Set<Begin>; waiting: Set<Begin> }>();

  /** Calls `begin` at the caller's turn. The returned function ends the turn or the wait. */
  join(key: string, begin: Begin): () => void {
    const line = this.#lines.get(key) ?? { active: new Set(), waiting: new Set() };
    const { active, waiting } = line;
    const admit = () => {
      for (const next of waiting) {
        if (active.size >= MAX_TURNS) return;
        waiting.delete(next);
        active.add(next);
        next();
      }
    };
    this.#lines.set(key, line);
    waiting.add(begin);
    admit();
    return () => {
      waiting.delete(begin);
      active.delete(begin);
      admit();
      if (!active.size) this.#lines.delete(key);
    };
  }
}
