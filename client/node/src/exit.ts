/** Reports the appends, records, commits and ends of jobs that the exit of the process abandons. */
import { writeSync } from "node:fs";
import type { Window } from "./window.js";

const windows = new Set<Window>();
const unfinished = new Set<{ text: string }>();
const producers = new Set<() => string>();
const isIdle = () => !windows.size && !unfinished.size && !producers.size;

function print(text: string): void {
  try {
    writeSync(2, `replog: the process exits ${text}\n`); // process.stderr may be asynchronous
  } catch {
    // A closed stderr must not change the exit status.
  }
}

function report(): void {
  for (const describe of producers) print(describe());
  const [first] = unfinished, others = unfinished.size - 1;
  if (first) print(`early: ${first.text}${others ? ` (and ${others} more)` : ""}`);
  const lost = [...windows].flatMap((window) => window.all()).filter((p) => !p.isReported);
  if (!lost.length) return;
  const sent = lost.filter((pending) => pending.mayBeInLog).length;
  print(`with unacknowledged appends: ${lost.length - sent} lost, `
    + `${sent} with an unknown outcome; await client.flush() before process.exit()`);
}

function watch<T>(all: Set<T>, item: T): () => void {
  if (isIdle()) process.on("exit", report);
  all.add(item);
  return () => {
    all.delete(item);
    if (isIdle()) process.off("exit", report);
  };
}

/** Includes a window in the report, until the returned function is called. */
export const watchExit = (window: Window) => watch(windows, window);

/** Includes a line about the records of a producer, until the returned function is called. */
export const watchRecords = (describe: () => string) => watch(producers, describe);

/** Includes a text in the report, until the returned function is called. */
export const noteUnfinished = (text: string) => watch(unfinished, { text });
