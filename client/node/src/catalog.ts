/** Looks up named logs. */
import type { Cluster } from "./cluster.js";
import type { LogInfo } from "./types.js";

/** Returns the logs of all pages. */
export async function listLogs(cluster: Cluster, prefix: string): Promise<LogInfo[]> {
  const all: LogInfo[] = [];
  for (;;) {
    const { logs, more } = await cluster.unary("ListLogs", { prefix, after: all.at(-1)?.name });
    all.push(...logs);
    if (!more || !logs.length) return all;
  }
}

/** Returns the log with this name, if it exists. */
export async function findLog(cluster: Cluster, name: string): Promise<LogInfo | undefined> {
  const { logs } = await cluster.unary("ListLogs", { prefix: name, limit: 1 });
  return logs.find((log) => log.name === name);
}
