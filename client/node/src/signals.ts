/** Shares one listener for each signal among all runners. Node warns of over ten. */

const SIGNALS = ["SIGTERM", "SIGINT"] as const;
const listeners = new Set<() => void>();
const notify = () => listeners.forEach((listener) => listener());

/** Listens until the returned function is called. Only the main thread receives signals. */
export function onTermination(listener: () => void): () => void {
  if (!listeners.size) for (const name of SIGNALS) process.on(name, notify);
  listeners.add(listener);
  return () => {
    listeners.delete(listener);
    if (!listeners.size) for (const name of SIGNALS) process.off(name, notify);
  };
}
