import { setImmediate as nextTurn } from "node:timers/promises";
import { MAX_BATCH_BYTES, MAX_VALUE_BYTES, MAX_WRITES, sized } from "./batch.js";
import { expected, invalid, positive, ReplogError, typeOf } from "./errors.js";
import { watchRecords } from "./exit.js";
import { addExtras, copyOf } from "./extras.js";
import { recordBytes, type SizedWrite, writeRecord } from "./fields.js";
import { checkedPlain } from "./options.js";
import { Waiters } from "./time.js";
import type { AppendResult, Bytes, ProducerOptions, SendOptions } from "./types.js";
import { Unreported } from "./unreported.js";

const RECORD_OVERHEAD_BYTES = 64; // for its callback
const WAITING_OVERHEAD_BYTES = 1024; // for the promise and the timer of a send
const MAX_WAITING_BYTES = 64 * 2 ** 20;
const HEADER_BYTES = 256; // at most, for the fields of a message other than its records
const TURN_EVERY_MS = 5; // a loop of sends would keep batches from being sent
const TAKEN = Promise.resolve();
const EMPTY = Buffer.alloc(0);

declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol; // older declarations of Node lack it
  }
}

/** Receives the result of a record: null and its seq, or an error with its `outcome` and 0n. */
export type OnDone = (error: ReplogError | null, seq: bigint) => void;

/**
 * What a producer needs from its log.
 * @internal
 */
export interface Outlet {
  /** The log, for messages. */
  name: string;
  isNamed: boolean;
  /** The producers of the client that have records without a result. */
  busy: Set<Producer>;
  checkOpen(): void;
  /** Returns the last time at which a quota held appends. */
  lastHeldMs(): number;
  /** Appends a copy of encoded records. Never throws, but may reject. */
  append(records: Buffer, timeoutMs: number): Promise<AppendResult>;
}

interface Batch {
  /** One element for each record. */
  callbacks: (OnDone | undefined)[];
  sizeBytes: number;
  /** What the limit of a batch may count for extras, beyond `sizeBytes`. */
  surplusBytes: number;
  result?: AppendResult | ReplogError;
}

interface WaitingSend {
  write: SizedWrite;
  onDone?: OnDone;
  end(error?: ReplogError): void;
}

const newBatch = (): Batch => ({ callbacks: [], sizeBytes: 0, surplusBytes: 0 });

/**
 * Gathers a stream of records into batches. Records that enter the log are there once, and in the
 * order of their sends. It goes on after a failed batch. Any number of tasks may share it.
 */
export class Producer {
  readonly #outlet: Outlet;
  readonly #maxBytes: number;
  readonly #batchBytes: number;
  readonly #timeoutMs: number;
  readonly #unreported: Unreported;
  readonly #waiters = new Waiters();
  readonly #inFlight: Batch[] = [];
  readonly #waiting = new Set<WaitingSend>();
  #gathered = newBatch();
  #buffer = EMPTY; // begins with the gathered records
  #usedBytes = 0; // of `maxBytes`
  #waitingBytes = 0;
  #taken = 0; // records so far
  #finished = 0; // of those, with their callbacks
  #turn?: Promise<void>; // the next one of the event loop
  #turnByMs = 0;
  #isInCallback = false;
  #isClosed = false;
  #unwatch?: () => void; // set while records have no result

  /** @internal */
  constructor(outlet: Outlet, options: ProducerOptions) {
    const { maxBytes = 16 * 2 ** 20, batchBytes = 256 * 2 ** 10, timeoutMs = 120000 } = options;
    this.#outlet = outlet;
    this.#maxBytes = positive("maxBytes", maxBytes, Number.MAX_SAFE_INTEGER);
    this.#batchBytes = positive("batchBytes", batchBytes, MAX_BATCH_BYTES) - HEADER_BYTES;
    this.#timeoutMs = positive("timeoutMs", timeoutMs);
    this.#unreported = new Unreported(outlet.name);
  }

  /**
   * Takes a copy of a record. Resolves when the producer has taken it, which is **before** it is
   * durable. If this fails, the record was not taken, and `onDone` is not called.
   * @param key null: the record has no key.
   * @param value null: deletes the key. One from 1 MiB to 10 MiB is sent alone, and fails later if
   * it exceeds the limit of its named log.
   * @param onDone is called once, in the order of the sends. Without it, the next `send`, `flush`
   * or `close` rejects with a failure of the record. So it does with an exception of `onDone`.
   * @throws RESOURCE_EXHAUSTED, without a promise, if sends of 64 MiB already wait for space.
   */
  send(key: Bytes | null, value: Bytes | null, onDone?: OnDone): Promise<void>;
  /** Takes a record with headers, an event time or a TTL. */
  send(
    key: Bytes | null, value: Bytes | null, options?: SendOptions, onDone?: OnDone,
  ): Promise<void>;
  send(
    key: Bytes | null, value: Bytes | null, options?: SendOptions | OnDone, onDone?: OnDone,
  ): Promise<void> {
    let write: SizedWrite;
    try {
      this.#unreported.check();
      if (this.#isClosed) throw new ReplogError("CANCELLED", "producer was closed");
      this.#outlet.checkOpen();
      write = sized(value === null, key === null ? "" : key, value === null ? "" : value,
        this.#outlet.isNamed && !(options as SendOptions | undefined)?.ttlMs);
      if (typeof options === "function" && onDone === undefined) onDone = options;
      else if (options !== undefined)
        addExtras(write, checkedPlain("send", options as SendOptions), this.#outlet.isNamed);
      if (onDone !== undefined && typeof onDone !== "function")
        throw invalid(`onDone is ${typeOf(onDone)}: pass a function (error, seq), or omit it`);
      if (this.#isInCallback && !this.#hasSpace(write)) throw this.#noSpace("inside onDone");
    } catch (error) {
      return Promise.reject(error);
    }
    if (this.#waiting.size || !this.#hasSpace(write)) return this.#wait(write, onDone);
    this.#take(write, onDone);
    if (!this.#inFlight.length) this.#submit();
    return this.#pace();
  }

  /**
   * Waits for the results and callbacks of all earlier sends.
   * @throws the failure of records without `onDone`, with `failedRecords`, or an exception of one.
   */
  async flush(): Promise<void> {
    await this.drain();
    this.#unreported.check();
  }

  /** Refuses further sends, and flushes. Can be called again. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.flush();
  }

  /** Closes the producer, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /**
   * Waits like `flush`, but leaves failures unreported.
   * @internal
   */
  async drain(): Promise<void> {
    const last = [...this.#waiting].pop();
    if (last) await this.#waiters.until(() => !this.#waiting.has(last));
    const taken = this.#taken;
    this.#submit();
    await this.#waiters.until(() => this.#finished >= taken);
  }

  #hasSpace(write: SizedWrite): boolean {
    return !this.#usedBytes
      || this.#usedBytes + recordBytes(write) + RECORD_OVERHEAD_BYTES <= this.#maxBytes;
  }

  #noSpace(when: string): ReplogError {
    return new ReplogError("RESOURCE_EXHAUSTED", `no space in the producer ${when}, limit `
      + `${this.#maxBytes} bytes: send the record again later, or raise maxBytes`);
  }

  /** Returns a fulfilled promise, unless the event loop needs a turn. */
  #pace(): Promise<void> {
    if (this.#turn) return performance.now() < this.#turnByMs ? TAKEN : this.#turn;
    this.#turnByMs = performance.now() + TURN_EVERY_MS;
    this.#turn = nextTurn().then(() => (this.#turn = undefined));
    return TAKEN;
  }

  #wait(given: SizedWrite, onDone?: OnDone): Promise<void> {
    const sizeBytes = recordBytes(given) + WAITING_OVERHEAD_BYTES;
    // A loop that never awaits would not notice a rejection, and Node would keep each one.
    if (this.#waitingBytes + sizeBytes > MAX_WAITING_BYTES) {
      throw new ReplogError("RESOURCE_EXHAUSTED", `${this.#waiting.size} sends wait for space in `
        + `the producer, limit ${MAX_WAITING_BYTES} bytes: await each send()`);
    }
    const write = { ...given, key: copyOf(given.key), value: copyOf(given.value) };
    return new Promise((resolve, reject) => {
      const end = (error?: ReplogError) => {
        clearTimeout(timer);
        this.#waiting.delete(send);
        this.#waitingBytes -= sizeBytes;
        if (error) reject(error);
        else resolve();
      };
      const send = { write, onDone, end };
      const expire = () => {
        const leftMs = this.#outlet.lastHeldMs() + this.#timeoutMs - performance.now();
        if (leftMs > 0) return void (timer = setTimeout(expire, leftMs));
        end(this.#noSpace(`within ${this.#timeoutMs} ms`));
        this.#advance();
      };
      let timer = setTimeout(expire, this.#timeoutMs);
      this.#waiting.add(send);
      this.#waitingBytes += sizeBytes;
    });
  }

  #take(write: SizedWrite, onDone?: OnDone): void {
    const sizeBytes = recordBytes(write), { extras } = write, before = this.#gathered;
    const isAlone = write.valueBytes > MAX_VALUE_BYTES; // its log may refuse the batch
    const surplusBytes = extras ? Math.max(0, extras.countedBytes - extras.fields.length) : 0;
    if (before.sizeBytes + before.surplusBytes + sizeBytes + surplusBytes > this.#batchBytes
      || before.callbacks.length === MAX_WRITES || isAlone) this.#submit();
    const batch = this.#gathered, end = batch.sizeBytes + sizeBytes;
    if (end > this.#buffer.length) {
      const larger = Buffer.allocUnsafe(2 * end);
      this.#buffer.copy(larger, 0, 0, batch.sizeBytes);
      this.#buffer = larger;
    }
    batch.sizeBytes = writeRecord(this.#buffer, batch.sizeBytes, write);
    batch.surplusBytes += surplusBytes;
    batch.callbacks.push(onDone);
    this.#usedBytes += sizeBytes + RECORD_OVERHEAD_BYTES;
    this.#taken++;
    this.#unwatch ??= this.#watch();
    if (isAlone) this.#submit();
  }

  /** Makes the flush of the client and the exit of the process take care of the records. */
  #watch(): () => void {
    const { name, busy } = this.#outlet;
    const forget = watchRecords(() => `with ${this.#taken - this.#finished + this.#waiting.size} `
      + `unacknowledged records of a producer for ${name}; await producer.close() first`);
    busy.add(this);
    return () => {
      forget();
      busy.delete(this);
      this.#unwatch = undefined;
    };
  }

  /** Appends the gathered records. */
  #submit(): void {
    const batch = this.#gathered;
    if (!batch.callbacks.length) return;
    this.#gathered = newBatch();
    this.#inFlight.push(batch);
    this.#turnByMs = 0;
    const records = this.#buffer.subarray(0, batch.sizeBytes);
    void this.#outlet.append(records, this.#timeoutMs).catch(expected).then(async (result) => {
      // A refusal may need no I/O, so an `onDone` that sends again would stop the event loop.
      if (result instanceof ReplogError) await nextTurn();
      batch.result = result;
      this.#advance();
    });
  }

  /** Reports the results whose turn has come, and uses their space. */
  #advance(): void {
    for (let result; (result = this.#inFlight[0]?.result); this.#inFlight.shift())
      this.#report(this.#inFlight[0], result);
    for (const { write, onDone, end } of this.#waiting) {
      if (!this.#hasSpace(write)) break;
      this.#take(write, onDone);
      end();
    }
    // While other batches are in flight, a further reply comes to send these records.
    if (this.#inFlight.length < 2) this.#submit();
    if (!this.#inFlight.length) {
      this.#buffer = EMPTY;
      this.#unwatch?.();
    }
    this.#waiters.notify();
  }

  #report({ callbacks, sizeBytes }: Batch, result: AppendResult | ReplogError): void {
    const error = result instanceof ReplogError ? result : null;
    let seq = result instanceof ReplogError ? 0n : result.firstSeq;
    this.#usedBytes -= sizeBytes + callbacks.length * RECORD_OVERHEAD_BYTES;
    this.#isInCallback = true;
    for (const onDone of callbacks) {
      // The last callback may end the process, which has then lost no record.
      if (++this.#finished === this.#taken && !this.#waiting.size) this.#unwatch?.();
      try {
        if (onDone) onDone(error, seq);
        else if (error) this.#unreported.noteRecord(error);
      } catch (exception) {
        this.#unreported.noteException(exception);
      }
      if (!error) seq++;
    }
    this.#isInCallback = false;
  }
}
