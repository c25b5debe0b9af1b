import { Appender } from "./appender.js";
import { encodeBatch } from "./batch.js";
import { Cluster } from "./cluster.js";
import { expected, positive, ReplogError, validate } from "./errors.js";
import { checked } from "./options.js";
import { Reader, Scan } from "./reader.js";
import type {
  AppendOptions, AppendResult, Bytes, ClientOptions, Consumer, ConsumerOptions, Pair, Position,
  ReadOptions, ScanOptions, Session, Write,
} from "./types.js";
import { Window } from "./window.js";
import { bytes, validateUint64 } from "./wire.js";

/**
 * A client of one cluster. It finds the leader, and retries calls until their timeout. Any number
 * of tasks may share it. Its methods fail with {@link ReplogError}.
 */
export class Client {
  readonly #cluster: Cluster;
  readonly #window: Window;
  readonly #appender: Appender;

  /**
   * Creates a client, which connects at its first call.
   * @param endpoints HOST:PORT of several members, as an array or separated by commas.
   */
  constructor(endpoints: string | readonly string[], options: ClientOptions = {}) {
    const { sessionName, window = 256, windowBytes = 16 * 2 ** 20 } = checked("Client", options);
    if (options.tls) checked("tls", options.tls);
    validate(sessionName === undefined || /^[\w.:/@+=#-]{1,128}$/.test(sessionName),
      `sessionName is "${sessionName}": use 1 to 128 letters, digits, and .-_:/@+=#`);
    const addresses = typeof endpoints === "string" ? endpoints.split(",") : (endpoints ?? []);
    validate(Array.isArray(addresses), 'endpoints must be an array, or "HOST:PORT,HOST:PORT,..."');
    this.#cluster = new Cluster(addresses.map((address) => address.trim()), { ...options });
    this.#window =
      new Window(positive("window", window, 1024), positive("windowBytes", windowBytes));
    this.#appender = new Appender(this.#cluster, this.#window, sessionName);
  }

  /**
   * Appends a copy of the writes, atomically and exactly once. Resolves when they are durable on a
   * majority. Batches enter the log in the order of the calls, also without `await` between them.
   * @throws ConditionFailed, SessionTakenOver, or another ReplogError: see its `outcome`.
   */
  async append(writes: readonly Write[], options: AppendOptions = {}): Promise<AppendResult> {
    validate(Array.isArray(writes), "writes must be an array: call append([put(key, value)])");
    checked("append", options);
    const timeoutMs = positive("timeoutMs", options.timeoutMs ?? this.#cluster.timeoutMs);
    const conditions = options.conditions ?? [];
    const isPatient = (options.timeoutMs ?? this.#cluster.options.timeoutMs) === undefined;
    const body = encodeBatch(writes, conditions);
    return this.#appender.append(body, conditions.length > 0, timeoutMs, isPatient);
  }

  /**
   * Waits for space in the window. This bounds the memory of a producer that does not await each
   * append. Fails with RESOURCE_EXHAUSTED after the timeout.
   */
  async ready(): Promise<void> {
    const { timeoutMs } = this.#cluster;
    if (await this.#window.waiters.until(() => this.#window.hasSpace, timeoutMs)) return;
    throw new ReplogError("RESOURCE_EXHAUSTED", `no space in the window within ${timeoutMs} ms`);
  }

  /** Waits until all earlier appends have succeeded or failed. Only they report their errors. */
  async flush(): Promise<void> {
    await Promise.allSettled(this.#window.all().map((pending) => pending.result));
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

  /** Returns a reader of the log, for `for await`. */
  read(options: ReadOptions = {}): Reader {
    return new Reader(this.#cluster, checked("read", options));
  }

  /** Creates a consumer, or returns the existing one unchanged. */
  async createConsumer(name: string, options: ConsumerOptions = {}): Promise<Consumer> {
    checked("createConsumer", options);
    validateUint64({ nextSeq: options.nextSeq, holdLimitBytes: options.holdLimitBytes });
    const consumer = { ...options, name };
    return (await this.#cluster.unary("CreateConsumer", { consumer })).consumer;
  }

  /** Returns the consumers in the order of their names. */
  async listConsumers(): Promise<Consumer[]> {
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
    return (await this.#cluster.unary("CommitPosition", request)).consumer;
  }

  /** Deletes a consumer, so that it no longer holds back truncation. */
  async deleteConsumer(name: string): Promise<void> {
    await this.#cluster.unary("DeleteConsumer", { name });
  }

  /**
   * Ends all calls with CANCELLED, and closes the connections, so that the process can exit. First
   * await `flush`, and `close` of each reader that has a consumer.
   */
  close(): void {
    this.#appender.end(new ReplogError("CANCELLED", "client was closed"));
    this.#cluster.close();
  }
}
