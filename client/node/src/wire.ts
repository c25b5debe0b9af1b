/** Encodes and decodes the messages of replog.proto, from which the build makes protocol.json. */
import { isUint8Array } from "node:util/types";
import { type Long, Root } from "protobufjs/light";
import { invalid, shown, typeOf, validate } from "./errors.js";
import { takePlainRecords } from "./plain.js";
import { type RawRecord, ReceivedRecord, toBigint } from "./record.js";
import type {
  AppendResult, Bytes, JobInfo, ListedConsumer, LogInfo, Pair, Position, ReadRecord, Session, Timer,
  Truncation,
} from "./types.js";

export interface Lease {
  seq: bigint;
  token: bigint;
}

/** The field `job` of an append. */
export interface JobLease extends Lease {
  consumer: string;
  log?: string;
}

/** The message Consumer. */
export type RawConsumer = ListedConsumer & { backoff: { delaysMs: number[] } | null };

/** The message LogInfo. A compression of a later version is a number. */
export type RawLogInfo = Omit<LogInfo, "compression"> & { compression: string | number };

/** The fields of each reply that the module uses. */
export interface Replies {
  OpenSession: Session & { session: bigint; clusterId: bigint };
  AppendStream: AppendResult & {
    sequence: bigint; failedCondition: number; actualSeq: bigint; noLog: boolean; noKv: boolean;
    noLease: boolean; bundleBytes: number; furtherSeqs: bigint[]; throttleMs: number;
  };
  Read: Position & {
    records: ReadRecord[]; consumerAsOfSeq: bigint; truncatedBeforeUs: bigint; logId: bigint;
    omittedBeforeOffset: bigint; notCompacted: boolean;
  };
  Get: Pair;
  GetMany: { values: Buffer[]; seqs: bigint[]; expiresUs: bigint[]; asOfSeq: bigint };
  Scan: { pairs: Pair[]; asOfSeq: bigint };
  CreateConsumer: { consumer: RawConsumer };
  SetConsumer: { consumer: RawConsumer };
  CommitPosition: { consumer: RawConsumer; preparedSeq: bigint };
  ListConsumers: { consumers: RawConsumer[] };
  DeleteConsumer: { preparedSeq: bigint };
  Truncate: Truncation;
  CreateLog: { info: RawLogInfo };
  SetLog: { info: RawLogInfo };
  DeleteLog: object;
  ListLogs: { logs: RawLogInfo[]; more: boolean };
  CreateTopic: { created: boolean };
  CountPartitions: { partitions: number };
  Work: {
    jobs: { record: ReadRecord; attempt: number; token: bigint }[];
    lost: { seq: bigint; finished: boolean }[];
    leaseMs: number;
    clusterId: bigint;
  };
  ListJobs: { jobs: JobInfo[]; nextSeq: bigint };
  RetryJobs: { retried: bigint };
  RetryDelayedJobs: { retried: bigint };
  RetryDeadLetters: { retried: bigint; fromSeq: bigint; toSeq: bigint };
  SkipJob: { skipped: bigint };
  ListTimers: { timers: (Omit<Timer, "kind"> & { kind: string | number })[]; nextPage: Buffer };
  CancelTimer: object;
}
export type Method = keyof Replies;
export type Service = "Log" | "Logs";

const root = Root.fromJSON(require("./protocol.json"));
root.resolveAll();
// Methods with the same name have the same messages.
const methodsOfLog = root.lookupService("replog.v1.Log").methods;
const methods = { ...methodsOfLog, ...root.lookupService("replog.v1.Logs").methods };

/** The fields of a request. */
export type Fields = Record<string, unknown> & { log?: string };

/** Returns the service for a request. Log refuses `log` and `shared`. */
export function serviceOf(method: Method, { log, consumer }: Fields): Service {
  const isShared = method === "CreateConsumer" && (consumer as ListedConsumer).shared;
  return log || isShared || !(method in methodsOfLog) ? "Logs" : "Log";
}

/** Encodes a request. The concatenation of two results is a request with the fields of both. */
export function encode(method: Method, fields: object): Buffer {
  const type = methods[method].resolvedRequestType!;
  return type.encode(type.fromObject(fields)).finish() as Buffer;
}

const WRITE_RECORD = root.lookupType("replog.v1.WriteRecord");

/** Encodes fields of a WriteRecord. */
export function encodeWrite(fields: object): Uint8Array {
  return WRITE_RECORD.encode(WRITE_RECORD.fromObject(fields)).finish();
}

const OPS = root.lookupEnum("replog.v1.Op").valuesById as Record<number, ReadRecord["op"]>;

function toRecord(raw: RawRecord): ReadRecord {
  return ReceivedRecord.from(raw, OPS[raw.op]);
}

function toJob({ record, attempt, token }: { record: RawRecord; attempt: number; token: Long }) {
  return { record: toRecord(record), attempt, token: toBigint(token) };
}

// The long list in a reply, and the conversion of its items. That of protobufjs is much slower.
const LISTS: { [M in Method]?: [keyof Replies[M] & string, (item: never) => unknown] } = {
  AppendStream: ["furtherSeqs", toBigint],
  GetMany: ["seqs", toBigint],
  Read: ["records", toRecord],
  Work: ["jobs", toJob],
};

/** Decodes a reply. All 64-bit numbers become bigints. */
export function decode<M extends Method>(method: M, data: Buffer): Replies[M] {
  const plain = method === "Read" ? takePlainRecords(data) : undefined;
  const type = methods[method].resolvedResponseType!, message = type.decode(plain?.rest ?? data);
  const list = LISTS[method], items: never[] = list && Reflect.get(message, list[0]);
  if (list) Reflect.set(message, list[0], []);
  const reply = type.toObject(message, { longs: BigInt, enums: String, defaults: true });
  if (list) reply[list[0]] = items.map(list[1]);
  if (plain) {
    reply.records = plain.records.concat(reply.records);
    ReceivedRecord.completeOffsets(reply.records);
  }
  return reply as Replies[M];
}

/** Returns the size of an argument, or throws INVALID_ARGUMENT. */
export function sizeOf(name: string, data: Bytes, limitBytes = 65536): number {
  // In a sandbox such as Jest, `instanceof` fails for the arrays that Node creates.
  if (typeof data !== "string" && !isUint8Array(data))
    throw invalid(`${name} must be a string or a Uint8Array, and is ${typeOf(data)}`);
  const sizeBytes = typeof data === "string" ? Buffer.byteLength(data) : data.length;
  if (sizeBytes > limitBytes) throw invalid(`${name} has ${sizeBytes} bytes, limit ${limitBytes}`);
  return sizeBytes;
}

/** Returns the bytes of a key. protobufjs would read a string as base64. */
export function bytes(name: string, data: Bytes): Uint8Array {
  sizeOf(name, data);
  return typeof data === "string" ? Buffer.from(data) : data;
}

/** Rejects values that are no 64-bit bigints: a number may have been rounded. Allows undefined. */
export function validateUint64(values: Record<string, bigint | undefined>): void {
  for (const [name, value = 0n] of Object.entries(values)) {
    const fits = typeof value === "bigint" && value === BigInt.asUintN(64, value);
    validate(fits, `${name} is ${shown(value, "bigint")}: pass a bigint from 0n to 2n ** 64n - 1n`);
  }
}
