/** Reports the appends that `process.exit()` or an uncaught exception abandons. */
import { writeSync } from "node:fs";
import type { Window } from "./window.js";

const windows = new Set<Window>();

function report(): void {
  const lost = [...windows].flatMap((window) => window.all()).filter((p) => !p.isReported);
  if (!lost.length) return;
  const sent = lost.filter((pending) => pending.mayBeInLog).length;
  const text = `replog: the process exits with unacknowledged appends: ${lost.length - sent} lost, `
    + `${sent} with an unknown outcome; await client.flush() before process.exit()\n`;
  try {
    writeSync(2, text); // process.stderr may be asynchronous
  } catch {
    // A closed stderr must not change the exit status.
  }
}

/** Includes a window in the report, until the returned function is called. */
export function watchExit(window: Window): () => void {
  if (!windows.size) process.on("exit", report);
  windows.add(window);
  return () => {
    windows.delete(window);
    if (!windows.size) process.off("exit", report);
  };
}
