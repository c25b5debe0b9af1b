import type { Log } from "./log.js";

/** A key or a value. A string is encoded as UTF-8. */
export type Bytes = string | Uint8Array;

/** Names of PEM files. They are read again after a connection was lost. */
export interface Tls {
  /** The authorities that have signed the members' certificates. Default: those of Node. */
  ca?: string;
  /** The client's own certificate. */
  cert?: string;
  /** The private key of `cert`. */
  key?: string;
}

/** Options of a client. */
export interface ClientOptions {
  /** Continues the session of the last client with this name, whose appends fail from then on. */
  sessionName?: string;
  /** The limit of appends that are sent and have no reply yet, at most 1,024. Default: 256. */
  window?: number;
  /** The limit of their total size, which one append may exceed. Default: 16 MiB. */
  windowBytes?: number;
  /**
   * The limit of each call, including its retries. The default is 10,000, and starts again for an
   * append whenever an earlier one is answered.
   */
  timeoutMs?: number;
  /** Uses only the given endpoints, such as a load balancer, instead of moving to the leader. */
  fixedEndpoints?: boolean;
  /** Enables TLS. */
  tls?: Tls;
  /** A bearer token or "USER:PASSWORD", for clients without a certificate. Needs `tls`. */
  token?: string;
  /**
   * Uses only this cluster. The default is the first one that replies. If all endpoints belong to
   * other clusters, calls fail with FAILED_PRECONDITION.
   */
  clusterId?: bigint;
  /**
   * Names the program for quotas and `replog top`, in up to 255 printable ASCII characters. No
   * append times out while a quota holds it.
   */
  clientId?: string;
}

/** A named log: its name, or the result of `client.log(name)`. */
export type LogReference = string | Log;

/** The headers of a write. Pairs may repeat a name. null differs from an empty value. */
export type GivenHeaders =
  Readonly<Record<string, Bytes | null>> | Iterable<readonly [string, Bytes | null]>;

/** Options of a record of a producer. They need a named log. */
export interface SendOptions {
  /** At most 1,024, with 64 KiB in all. */
  headers?: GivenHeaders;
  /** The time of the event, in milliseconds since 1970. It is only stored and returned. */
  eventTimeMs?: number | bigint;
  /** Deletes the key this long after the record has entered its log, unless it is written again. */
  ttlMs?: number;
}

/** Options of `put`. They need a named log. */
export interface WriteOptions extends SendOptions {
  /** The record enters its log after this time, with a new seq. 0: no delay. */
  delayMs?: number;
  /** The record enters its log at this time, with a new seq. A past time means at once. */
  at?: Date;
  /** Default: the log of the append. */
  log?: LogReference;
}

/** Options of `del`. */
export type DeleteOptions = Omit<WriteOptions, "ttlMs">;

/** One record of a batch, from `put` or `del`. */
export interface Write {
  op: "PUT" | "DELETE";
  key: Bytes;
  value: Bytes;
  /** @internal */
  writeOptions?: WriteOptions;
}

/** "The last record that wrote this key has this seq." */
export interface Condition {
  /** An empty key stands for the last PUT or DELETE in the log. */
  key: Bytes;
  /** 0n: the key does not exist. */
  seq: bigint;
  /** Default: the log of the append. */
  log?: LogReference;
}

/**
 * When an append is acknowledged:
 *
 * - "leader": durable on the leader, and lost with it. It has no session, so it is not repeated if
 *   its outcome is unknown. It cannot have conditions.
 * - "quorum": durable on a majority, and committed.
 * - "all": durable on every voter that was not released. Without `sessionName`, these appends are
 *   sent separately and one at a time, and are only ordered relative to each other.
 */
export type Ack = "leader" | "quorum" | "all";

/** Options of one append. */
export interface AppendOptions {
  /** Default: "quorum". */
  ack?: Ack;
  /** Appends only if all of these hold, at most 64. */
  conditions?: readonly Condition[];
  /** Replaces the timeout of the client. */
  timeoutMs?: number;
}

/** Options of a producer. */
export interface ProducerOptions {
  /** The limit of records without a result, which a lone one may exceed. Default: 16 MiB. */
  maxBytes?: number;
  /** The limit of a batch with several records, at most 3 MiB. Default: 256 KiB. */
  batchBytes?: number;
  /** The limit of a wait for space, and that of the append of a batch. Default: 120,000. */
  timeoutMs?: number;
  /** @deprecated Has no effect. */
  largeValues?: boolean;
}

/** The place of a batch in the log. */
export interface AppendResult {
  /**
   * The seq of the first write. The others follow without gaps, if all have the same log and time.
   * Otherwise they are grouped into parts, and each part ends with a COMMIT record.
   */
  firstSeq: bigint;
  /** The seq of the last COMMIT record. */
  lastSeq: bigint;
}

/** The state in which the previous client has left a named session. */
export interface Session {
  /** The number of appends under this name, including those whose condition did not hold. */
  lastSequence: bigint;
  /** The end of the last one in the log, or 0n. */
  lastSeq: bigint;
}

/** A key with its value. */
export interface Pair {
  key: Buffer;
  value: Buffer;
  /** The seq of the record that wrote the value. */
  seq: bigint;
  /**
   * The end of its TTL by the cluster's time, in microseconds since 1970. Not enumerable. Missing
   * without a TTL, and for a key that was stored in the format of a version before 0.7.
   */
  expiresUs?: bigint;
}

/** The result of `getMany`: for each key its pair, or undefined if it does not exist. */
export interface Pairs extends Array<Pair | undefined> {
  /** The values include all records up to this seq, and no later one. */
  readonly asOfSeq: bigint;
}

/** A record of the log. */
export interface LogRecord extends Pair {
  op: "PUT" | "DELETE";
  /** The time of the append, in microseconds since 1970. It never decreases. */
  timeUs: bigint;
  /** True if the reader returns no further record of the same batch. */
  endsBatch: boolean;
}

/** A header that was read. */
export type Header = readonly [name: string, value: Buffer | null];

/** Further fields of a record or job. They are getters, which a copy of the object lacks. */
export interface RecordExtras {
  /** Its number in a named log, from 0n. Undefined in the default log. */
  readonly offset: bigint | undefined;
  /** In the order in which they were written. */
  readonly headers: readonly Header[];
  /** Returns the value of the last header with this name, or undefined. */
  header(name: string): Buffer | null | undefined;
  readonly eventTimeMs: bigint | undefined;
  readonly ttlMs: number | undefined;
}

/** A record that a reader returns. */
export interface ReadRecord extends LogRecord, RecordExtras {}

/** Records for later, or the end of a TTL. */
export interface Timer {
  /** The seq that its first record has got from the append. */
  seq: bigint;
  /** In microseconds since 1970. */
  dueUs: bigint;
  /** "outdated": an expiry without an effect, because its key was written again. */
  kind: "records" | "expiry" | "outdated";
  records: number;
  bytes: number;
  /** The key of its first record. */
  key: Buffer;
}

/** A position in the log of one cluster. */
export interface Position {
  /** 0n: unknown, because no member has replied yet. */
  clusterId: bigint;
  /** The first record that was not returned. */
  nextSeq: bigint;
}

/** Selects records. Set at most one of fromSeq, fromOffset, consumer, sinceUs and fromEnd. */
export interface ReadOptions {
  /** The first seq. Default: the beginning of the log. */
  fromSeq?: bigint;
  /** The first offset, in a named log. OUT_OF_RANGE: it was dropped, or is above the next one. */
  fromOffset?: bigint;
  /**
   * false omits the kept records of a compacted partition, which have the seq 0n. Otherwise a read
   * with `toSeq` fails with OUT_OF_RANGE where it would need them. true excludes it and `consumer`.
   */
  kept?: boolean;
  /** The cluster from which `fromSeq` comes. Any other one fails with FAILED_PRECONDITION. */
  clusterId?: bigint;
  /** Begins at the position of this consumer, which must exist. */
  consumer?: string;
  /** Begins with the first batch from this time on, in microseconds since 1970. */
  sinceUs?: bigint;
  /** Returns only records that are appended from now on: see {@link Reader.ready}. */
  fromEnd?: boolean;
  /** The last seq. Default: the last committed one, or no end with `follow`. */
  toSeq?: bigint;
  /** Waits for new records. */
  follow?: boolean;
  /** Ends after this number of records, also within a batch. */
  count?: number;
  /** Ends the loop without an error when it is aborted, also during a wait. */
  signal?: AbortSignal;
  /** Returns only records whose keys begin with these bytes. */
  prefix?: Bytes;
}

/** Selects keys of the store. */
export interface ScanOptions {
  /** Returns only keys that begin with these bytes. */
  prefix?: Bytes;
  /** Begins with this key, or the next one after it. */
  fromKey?: Bytes;
  /** Ends before this key. */
  toKey?: Bytes;
  /** Lets any member reply from its own store, which may lag. */
  stale?: boolean;
  /** Ends after this number of keys. */
  limit?: number;
  /** Returns the same keys from the last to the first. */
  reverse?: boolean;
}

/** The settings of a shared consumer that can change. The last three need a named log. */
export interface JobSettings {
  /** The job of a silent worker returns after this time. Default: 30,000. */
  leaseMs?: number;
  /** A job is parked after this number of failures. Default: 5. */
  attempts?: number;
  /** An attempt fails after this time, despite renewals: 100 ms to 7 days. Default: no limit. */
  timeLimitMs?: number;
  /**
   * The delays after the first, second, ... failure; the last one repeats. Up to 16, each up to 7
   * days. Default: 1 s, doubling up to 5 minutes.
   */
  backoffMs?: readonly number[];
  /** Another named log, to which parked jobs move. It must exist. */
  deadLetter?: LogReference;
}

/** The settings of a consumer. `timeLimitMs`, `backoffMs` and `deadLetter` imply `shared`. */
export interface ConsumerOptions extends JobSettings {
  /** The first record that it has not processed. Default: the beginning of the log. */
  nextSeq?: bigint;
  /** Makes truncation wait for the consumer. Default: false. */
  hold?: boolean;
  /** The consumer is lost when it holds back more than this. Default: 0n, no limit. */
  holdLimitBytes?: bigint;
  /** Makes each record a job for one worker. It implies `hold`, without a limit. */
  shared?: boolean;
  /** With `shared`: a job waits until all earlier ones with its key have ended. */
  ordered?: boolean;
}

/** A named position that the cluster stores. The optional properties exist only if they are set. */
export interface Consumer
  extends Required<Omit<ConsumerOptions, "timeLimitMs" | "backoffMs" | "deadLetter">> {
  name: string;
  /** True if records that it has not processed were given up. */
  lost: boolean;
  timeLimitMs?: number;
  backoffMs?: number[];
  deadLetter?: string;
  paused?: boolean;
}

/** A consumer in the result of `listConsumers`. */
export interface ListedConsumer extends Consumer {
  /**
   * The number of seqs from `nextSeq` up to the last PUT or DELETE. In a named log, only its own
   * writes count.
   */
  lag: bigint;
  /** null: the consumer is not shared. */
  jobs: JobCounts | null;
}

/** Dead letters by their seqs in the dead-letter log. Both ends are included. */
export interface LetterRange {
  /** Takes the letters whether or not they were retried. A job can run once for each letter. */
  fromSeq?: bigint;
  toSeq?: bigint;
}

/** The unfinished jobs of a shared consumer. */
export interface JobCounts {
  /** Records that no worker was offered yet. */
  waiting: bigint;
  /** Jobs that are leased or pending. */
  open: bigint;
  parked: bigint;
  /** The age of the oldest job that is waiting or open. */
  oldestMs: bigint;
  /** Jobs that have become dead letters so far. Not enumerable. */
  deadLetters?: bigint;
}

/** An open or parked job. The optional properties need a named log, and are not enumerable. */
export interface JobInfo {
  seq: bigint;
  /** "PENDING": it waits for a worker, its delay, or an earlier job of its key. */
  state: "PENDING" | "LEASED" | "PARKED";
  /** The number of its failures, and of a running lease. */
  attempts: number;
  /** The time of the append, in microseconds since 1970. */
  timeUs: bigint;
  /** The process that has or had its last lease. */
  worker?: string;
  /** The reason of its last failure. */
  reason?: string;
  /** The end of the delay of a pending job, which may be past. */
  dueUs?: bigint;
  /** The beginning of a running lease. */
  leasedUs?: bigint;
}

/** Options of a worker. */
export interface WorkOptions {
  /** Stops the worker when it is aborted. The loop then ends without an error. */
  signal?: AbortSignal;
}

/** Options for the release of a job or batch. */
export interface ReleaseOptions {
  /** In a named log: replaces the usual delay before the next attempt. At most 12 hours. */
  delayMs?: number;
}

/** Options for the failure of a job or batch. */
export interface FailOptions extends ReleaseOptions {
  /** false: parks the job, whatever attempts it has left. */
  retry?: boolean;
}

/** A member or a consumer for which truncation waits. */
export interface Holder {
  /** The id of a member. 0n: a consumer. */
  id: bigint;
  /** The name of a consumer. Empty: a member. */
  consumer: string;
  /** It needs no record up to here. */
  checkpointSeq: bigint;
}

/** The result of `truncate`. */
export interface Truncation {
  /** The requested end of truncation. */
  requested: bigint;
  /** The log has no record before this seq. */
  firstSeq: bigint;
  heldBy: Holder[];
}

/** When a named log drops its records. Their keys stay. 0n: no limit. */
export interface Retention {
  /** Drops records that are older than this. */
  retainMs?: bigint;
  /** Drops records that are followed by this amount of newer ones. */
  retainBytes?: bigint;
}

/**
 * "lz4" and "zstd": the leader compresses new batches. "none": it stores them as they arrive.
 * "uncompressed": it also decompresses those of Kafka's producers.
 */
export type Compression = "none" | "uncompressed" | "lz4" | "zstd";

/** The settings of a log that can change. */
export interface LogSettings extends Retention {
  /** Without it, a new log has "none", and an existing log keeps its own. */
  compression?: Compression;
  /** Permits values up to this size, from 1 MiB to 10 MiB. */
  maxMessageBytes?: number;
}

/** The settings of a new log. By default, it keeps all records and keys. */
export interface LogOptions extends LogSettings {
  /** Keeps no keys: `get`, `scan` and conditions with a key fail. It cannot be changed later. */
  noKv?: boolean;
}

/** A new topic. The members have the defaults. */
export interface TopicOptions {
  partitions?: number;
  /** By Kafka's names, such as `{ "cleanup.policy": "compact" }`. */
  settings?: Record<string, string | number | bigint | boolean>;
}

/** A named log, with its settings and its size. */
export interface LogInfo extends Required<Omit<LogOptions, "maxMessageBytes">> {
  name: string;
  /** The seq at which it was created. No other log ever has this id. */
  id: bigint;
  /** It has no record before this seq. */
  firstSeq: bigint;
  /** The seq of its last PUT or DELETE, which may have been dropped. 0n: there was none. */
  lastSeq: bigint;
  /** The number of its PUT and DELETE records. */
  records: bigint;
  /** Their size with headers. A compressed batch counts as stored. */
  bytes: bigint;
  /** Like `records`, but including the dropped ones. */
  appendedRecords: bigint;
  /** Like `bytes`, but including the dropped records. */
  appendedBytes: bigint;
  /** The rate of records in the last 5 to 10 seconds. */
  recordsPerS: bigint;
  /** The rate of bytes in the same time. */
  bytesPerS: bigint;
  /** The number of its consumers. */
  consumers: number;
  /** The number of those that are lost. */
  lostConsumers: number;
  /** The largest lag of its consumers that are not lost. Only `logs` reports it. */
  lag: bigint;
  /** The estimated disk space of its keys and values, in addition to `bytes`. Only from `logs`. */
  keyBytes: bigint;
  /** The part of `bytes` that consumers keep from being dropped. Only from `logs`. */
  heldBytes: bigint;
  /** The part of `bytes` that is in the archive, and not on the disks. Only from `logs`. */
  archivedBytes: bigint;
  /** The number of its waiting timers, of all kinds. Only from `logs`. */
  timers: bigint;
  /** Their size, in addition to `bytes`. Only from `logs`. */
  timerBytes: bigint;
  /** For how long the first one has been due. Only from `logs`. */
  timerLateMs: bigint;
  /** The limit of a value. */
  maxValueBytes: number;
}
