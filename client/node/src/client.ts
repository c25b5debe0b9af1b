import { Appender } from "./appender.js";
import { encodeBatch } from "./batch.js";
import { Cluster } from "./cluster.js";
import { parseEndpoints } from "./endpoints.js";
import { expected, positive, ReplogError, validate } from "./errors.js";
import { checked } from "./options.js";
import { Reader, Scan } from "./reader.js";
import type {
  AppendOptions, AppendResult, Bytes, ClientOptions, Consumer, ConsumerOptions, ListedConsumer,
  Pair, Position, ReadOptions, ScanOptions, Session, Write,
} from "./types.js";
import { Window } from "./window.js";
import { bytes, validateUint64 } from "./wire.js";

/** Removes the lag, which members only report in a list. */
const withoutLag = ({ lag: _, ...consumer }: ListedConsumer): Consumer => consumer;

/**
 * A client of one cluster. It finds the leader, and retries calls until their timeout. Any number
 * of tasks may share it. Its methods fail with {@link ReplogError}.
 */
export class Client {
  readonly #cluster: Cluster;
  readonly #appender: Appender;
  readonly #allAppender: Appender; // for the ack "all", which may wait for an absent member
  readonly #placing = new Set<Promise<void>>(); // of readers that ask for the end of the log

  /**
   * Creates a client, which connects at its first call.
   * @param endpoints HOST:PORT of several members, as an array or separated by commas.
   */
  constructor(endpoints: string | readonly string[], options: ClientOptions = {}) {
    const { sessionName, window = 256, windowBytes = 16 * 2 ** 20 } = checked("Client", options);
    if (options.tls) checked("tls", options.tls);
    validate(sessionName === undefined || /^[\w.:/@+=#-]{1,128}$/.test(sessionName),
      `sessionName is "${sessionName}": use 1 to 128 letters, digits, and .-_:/@+=#`);
    this.#cluster = new Cluster(parseEndpoints(endpoints), { ...options });
    const newWindow = () =>
      new Window(positive("window", window, 1024), positive("windowBytes", windowBytes));
    this.#appender = new Appender(this.#cluster, newWindow(), sessionName);
    this.#allAppender =
      sessionName ? this.#appender : new Appender(this.#cluster, newWindow(), undefined, true);
  }

  /**
   * Appends a copy of the writes, atomically and exactly once. Resolves when they are durable on a
   * majority. Batches enter the log in the order of the calls, also without `await` between them.
   * The option `ack` changes these guarantees.
   * @throws ConditionFailed, SessionTakenOver, or another ReplogError: see its `outcome`.
   */
  async append(writes: readonly Write[], options: AppendOptions = {}): Promise<AppendResult> {
    validate(Array.isArray(writes), "writes must be an array: call append([put(key, value)])");
    checked("append", options);
    const timeoutMs = positive("timeoutMs", options.timeoutMs ?? this.#cluster.timeoutMs);
    const conditions = options.conditions ?? [];
    const isPatient = (options.timeoutMs ?? this.#cluster.options.timeoutMs) === undefined;
    const { ack = "quorum" } = options;
    return (ack === "all" ? this.#allAppender : this.#appender).append({
      body: encodeBatch(writes, conditions, ack),
      hasConditions: conditions.length > 0,
      isNumbered: ack !== "leader",
      timeoutMs,
      isPatient,
      after: this.#placing.size ? Promise.all(this.#placing) : undefined,
    });
  }

  /**
   * Waits for space in the window. This bounds the memory of a producer that does not await each
   * append. Fails with RESOURCE_EXHAUSTED after the timeout.
   */
  async ready(): Promise<void> {
    const { timeoutMs } = this.#cluster;
    const full = [this.#appender, this.#allAppender].filter(({ window }) => !window.hasSpace);
    const waits = full.map(({ window }) => window.waiters.until(() => window.hasSpace, timeoutMs));
    if (!full.length || (await Promise.all(waits)).every(Boolean)) return;
    throw new ReplogError("RESOURCE_EXHAUSTED", `no space in the window within ${timeoutMs} ms`);
  }

  /** Waits until all earlier appends have succeeded or failed. Only they report their errors. */
  async flush(): Promise<void> {
    const appends = [...this.#appender.window.all(), ...this.#allAppender.window.all()];
    await Promise.allSettled(appends.map((pending) => pending.result));
    await new Promise((resolve) => setImmediate(resolve)); // lets their handlers run first
  }

  /** Takes over `sessionName`, unless an append has done so, and returns its previous state. */
  async session(): Promise<Session> {
    if (!this.#appender.name)
      throw new ReplogError("FAILED_PRECONDITION", "session has no name: set option sessionName");
    const { lastSequence, lastSeq } = await this.#appender.session();
    return { lastSequence, lastSeq };
  }

  /**
   * Returns the value of a key with its seq, or undefined if the key does not exist. The read is
   * linearizable. With `stale`, any member replies from its own store, which may lag.
   */
  async get(key: Bytes, options: { stale?: boolean } = {}): Promise<Pair | undefined> {
    const { stale } = checked("get", options);
    try {
      return await this.#cluster.unary("Get", { key: bytes("key", key), stale });
    } catch (error) {
      if (expected(error).status === "NOT_FOUND") return undefined;
      throw error;
    }
  }

  /** Returns a scan of the store, for `for await`. */
  scan(options: ScanOptions = {}): Scan {
    return new Scan(this.#cluster, checked("scan", options));
  }

  /**
   * Returns a reader of the log, for `for await`. With `fromEnd`, it receives all later appends of
   * this client, because they wait until it has its position.
   */
  read(options: ReadOptions = {}): Reader {
    return new Reader(this.#cluster, checked("read", options), (placing) => {
      this.#placing.add(placing);
      void placing.then(() => this.#placing.delete(placing));
    });
  }

  /** Creates a consumer, or returns the existing one unchanged. */
  async createConsumer(name: string, options: ConsumerOptions = {}): Promise<Consumer> {
    checked("createConsumer", options);
    validateUint64({ nextSeq: options.nextSeq, holdLimitBytes: options.holdLimitBytes });
    const consumer = { ...options, name };
    return withoutLag((await this.#cluster.unary("CreateConsumer", { consumer })).consumer);
  }

  /** Returns the consumers in the order of their names. */
  async listConsumers(): Promise<ListedConsumer[]> {
    return (await this.#cluster.unary("ListConsumers", {})).consumers;
  }

  /**
   * Moves a consumer forward, or with `seek` in any direction. Costs a record in the log: call it
   * about once a second. Fails with NOT_FOUND if the consumer does not exist.
   */
  async commitPosition(
    name: string, position: Position, options: { seek?: boolean } = {},
  ): Promise<Consumer> {
    const { seek } = checked("commitPosition", options);
    const { clusterId, nextSeq } = position;
    validate(nextSeq !== undefined, "position has no nextSeq: pass reader.position");
    validateUint64({ clusterId, nextSeq });
    const request = { name, clusterId, nextSeq, seek };
    return withoutLag((await this.#cluster.unary("CommitPosition", request)).consumer);
  }

  /** Deletes a consumer, so that it no longer holds back truncation. */
  async deleteConsumer(name: string): Promise<void> {
    await this.#cluster.unary("DeleteConsumer", { name });
  }

  /**
   * Ends all calls with CANCELLED, and closes the connections. First await `flush`, and `close` of
   * each reader that has a consumer.
   */
  close(): void {
    const cause = new ReplogError("CANCELLED", "client was closed");
    this.#appender.close(cause);
    this.#allAppender.close(cause);
    this.#cluster.close();
  }
}
