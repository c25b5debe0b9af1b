/** The client for replog. Begin with {@link Client}. */
import { restoreGlobals } from "./bundle.js"; // must be the first import

export { del, put } from "./batch.js";
export type { Code } from "./cause.js";
export { Client } from "./client.js";
export { ConditionFailed, LeaseLost, ReplogError, SessionTakenOver } from "./errors.js";
export type { Outcome, Status } from "./errors.js";
export type { DoneOptions, Job } from "./job.js";
export type { JobBatch } from "./job_batch.js";
export type { Log } from "./log.js";
export { formatPosition, parsePosition } from "./position.js";
export type { OnDone, Producer } from "./producer.js";
export type { Reader, Scan } from "./reader.js";
export type { Handler, RunOptions } from "./runner.js";
export type { Topic } from "./topic.js";
export * from "./types.js";
export type { Worker } from "./worker.js";

restoreGlobals();
