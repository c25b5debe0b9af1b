/** Looks up named logs, and converts their settings. */
import type { Cluster } from "./cluster.js";
import { shown, validate } from "./errors.js";
import type { Compression, LogInfo } from "./types.js";
import type { RawLogInfo } from "./wire.js";

const COMPRESSIONS: Compression[] = ["none", "uncompressed", "lz4", "zstd"];

/** Returns the field `compression` of a request, or throws INVALID_ARGUMENT. */
export function compressionField(compression: Compression | undefined): string | undefined {
  if (compression === undefined) return undefined;
  validate(COMPRESSIONS.includes(compression),
    `compression is ${shown(compression)}: use lz4, zstd or none`);
  return `COMPRESSION_${compression.toUpperCase()}`;
}

export function validateMessageBytes(sizeBytes: number | undefined): void {
  validate(sizeBytes === undefined
    || (Number.isInteger(sizeBytes) && sizeBytes > 0 && sizeBytes < 2 ** 31),
  `maxMessageBytes is ${shown(sizeBytes)}: use a number of bytes, such as 10 * 2 ** 20`);
}

export function toLogInfo(raw: RawLogInfo): LogInfo {
  const name = typeof raw.compression === "string"
    ? raw.compression.replace("COMPRESSION_", "").toLowerCase() : "unknown";
  return { ...raw, compression: name as Compression };
}

/** Returns the logs of all pages. */
export async function listLogs(cluster: Cluster, prefix: string): Promise<LogInfo[]> {
  const all: LogInfo[] = [];
  for (;;) {
    const { logs, more } = await cluster.unary("ListLogs", { prefix, after: all.at(-1)?.name });
    all.push(...logs.map(toLogInfo));
    if (!more || !logs.length) return all;
  }
}

/** Returns the log with this name, if it exists. */
export async function findLog(cluster: Cluster, name: string): Promise<LogInfo | undefined> {
  const { logs } = await cluster.unary("ListLogs", { prefix: name, limit: 1 });
  return logs.map(toLogInfo).find((log) => log.name === name);
}
