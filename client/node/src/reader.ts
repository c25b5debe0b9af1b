import type { Cluster } from "./cluster.js";
import { Committer } from "./committer.js";
import { ReplogError, validate } from "./errors.js";
import { filtersOf } from "./features.js";
import { receive } from "./receiver.js";
import type { Bytes, LogRecord, Pair, Position, ReadOptions, ScanOptions } from "./types.js";
import { bytes, type Replies, validateUint64 } from "./wire.js";

/** Copies an argument, so that a retry is the same request even if the caller reuses its buffer. */
const copy = (name: string, data: Bytes) => Buffer.from(bytes(name, data));

/**
 * Returns each record once and in order to `for await`, even if it changes to another member.
 * After `break` or an error, a new loop continues at {@link Reader.position}. The loop throws:
 *
 * - UNAVAILABLE: no member could be read from within the timeout.
 * - OUT_OF_RANGE: the next record was truncated.
 * - FAILED_PRECONDITION: the consumer does not exist, the position is from another cluster, or no
 *   member supports the filters.
 * - DATA_LOSS: the next record is damaged on every member.
 */
export class Reader implements AsyncIterable<LogRecord> {
  readonly #cluster: Cluster;
  readonly #options: ReadOptions & { keyPrefix: Uint8Array };
  readonly #position: Position;
  readonly #committer?: Committer;
  readonly #closing = new AbortController();
  #returnedSeq = 0n;
  #processedSeq = 1n; // the application has processed all records before it

  /** @internal */
  constructor(cluster: Cluster, options: ReadOptions) {
    const { fromSeq = 0n, clusterId = 0n, toSeq, sinceUs, fromEnd, consumer } = options;
    validateUint64({ fromSeq, clusterId, toSeq, sinceUs });
    validate([fromSeq, consumer, sinceUs, fromEnd].filter(Boolean).length <= 1,
      "only one of fromSeq, consumer, sinceUs and fromEnd can be set");
    validate(!toSeq || fromSeq <= toSeq, `fromSeq ${fromSeq} is greater than toSeq ${toSeq}`);
    this.#cluster = cluster;
    this.#options = { ...options, keyPrefix: copy("prefix", options.prefix ?? "") };
    this.#position = { clusterId, nextSeq: fromSeq };
    if (consumer) this.#committer = new Committer(cluster, consumer);
  }

  /** The position after the last returned or skipped record. Take it after one with `endsBatch`. */
  get position(): Position {
    return { ...this.#position };
  }

  /**
   * Notes that the consumer has processed all records before `nextSeq`; by default, all returned
   * ones. Does not wait: the newest position is sent at most once a second, and by `close`.
   */
  commit(nextSeq = this.#position.nextSeq): void {
    validate(this.#committer, "reader has no consumer: pass the option consumer to read()");
    validateUint64({ nextSeq });
    if (nextSeq > this.#processedSeq) this.#processedSeq = nextSeq;
    this.#committer.note({ ...this.#position, nextSeq });
  }

  /** Ends a running loop, and waits until the last `commit` is stored. Can be called again. */
  async close(): Promise<void> {
    this.#closing.abort();
    await this.#committer?.close();
  }

  /** Iterates over the records from the current position. */
  async *[Symbol.asyncIterator](): AsyncGenerator<LogRecord, void> {
    const { follow, toSeq, keyPrefix } = this.#options;
    const { signal } = this.#closing;
    const position = this.#position;
    const isComplete = () => signal.aborted || (toSeq && position.nextSeq > toSeq);
    const request = () => position.nextSeq
      ? { fromSeq: position.nextSeq, clusterId: position.clusterId, follow, toSeq, keyPrefix }
      : this.#options;
    const options = { follow, signal, ignored: this.#ignored.bind(this) };
    if (isComplete()) return;
    for await (const reply of receive(this.#cluster, "Read", request, options)) {
      this.#committer?.check();
      position.clusterId ||= reply.clusterId;
      for (const { seq, op, key, value, timeUs, endsBatch } of reply.records) {
        if (isComplete()) return;
        if (seq < position.nextSeq) continue;
        this.#returnedSeq = seq;
        position.nextSeq = seq + 1n;
        yield { seq, op, key, value, timeUs, endsBatch };
      }
      if (isComplete()) return;
      // A reply ends with a whole batch, which can reach beyond toSeq.
      const nextSeq = toSeq && reply.nextSeq > toSeq ? toSeq + 1n : reply.nextSeq;
      if (nextSeq > position.nextSeq) position.nextSeq = nextSeq;
      // Otherwise a consumer of rare keys would hold the whole log.
      if (keyPrefix.length && this.#processedSeq > this.#returnedSeq)
        this.#committer?.note(this.position);
      if (isComplete()) return;
    }
  }

  /** Returns the filters of the current call, if its first reply shows that they were ignored. */
  #ignored(first?: Replies["Read"]): string | undefined {
    const { keyPrefix: prefix, clusterId } = this.#options, { nextSeq } = this.#position;
    const filters = filtersOf(nextSeq ? { prefix, clusterId } : this.#options);
    // No version replies to a fromSeq at the end of the log.
    const isSupported = first ? first.clusterId : nextSeq;
    return filters.length && !isSupported ? `reads with ${filters.join(" and ")}` : undefined;
  }
}

/**
 * Returns pairs of the store to `for await`, in the order of their keys and as of one seq. The loop
 * throws UNAVAILABLE if its member fails: discard the pairs. Each loop is a new scan.
 */
export class Scan implements AsyncIterable<Pair> {
  readonly #cluster: Cluster;
  readonly #request: object;
  #asOfSeq?: bigint;

  /** @internal */
  constructor(cluster: Cluster, { prefix = "", fromKey = "", toKey = "", stale }: ScanOptions) {
    this.#cluster = cluster;
    this.#request = {
      prefix: copy("prefix", prefix),
      fromKey: copy("fromKey", fromKey),
      toKey: copy("toKey", toKey),
      stale,
    };
  }

  /** The seq of the scanned state. A read from the next seq returns all later changes. */
  get asOfSeq(): bigint {
    validate(this.#asOfSeq !== undefined, "asOfSeq is not known yet: iterate over the scan first");
    return this.#asOfSeq;
  }

  /** Starts the scan, and iterates over its pairs. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Pair, void> {
    let hasReceived = false;
    const request = (failure?: ReplogError) => {
      if (!hasReceived) return this.#request;
      throw new ReplogError("UNAVAILABLE",
        `${failure?.message}; another member would continue from a different state: start again`);
    };
    for await (const reply of receive(this.#cluster, "Scan", request)) {
      hasReceived = true;
      this.#asOfSeq = reply.asOfSeq;
      yield* reply.pairs;
    }
  }
}
