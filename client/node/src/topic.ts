import { ALL_PARTITIONS, shown, validate } from "./errors.js";
import { Log, type Shared } from "./log.js";
import { checked, isPlainObject } from "./options.js";
import type { AppendOptions, AppendResult, Bytes, Pair, TopicOptions, Write } from "./types.js";

/**
 * All partitions of a topic, as Kafka's clients see it. The caller needs the right to all of them.
 * If the topic does not exist, calls fail with NOT_FOUND and the code "no-log".
 */
export class Topic {
  readonly #shared: Shared;
  readonly #all: Log;

  /** @internal */
  constructor(shared: Shared, readonly name: string) {
    validate(typeof name === "string" && /^(?!\.\.?$)[\w.-]{1,122}$/.test(name),
      `topic name is ${shown(name, "string")}: use 1 to 122 letters, digits, and ._-`);
    this.#shared = shared;
    this.#all = new Log(shared, name + ALL_PARTITIONS);
  }

  /**
   * Creates the topic. Returns false if it exists with the given values. With other ones, it fails
   * with ALREADY_EXISTS.
   */
  async create(options: TopicOptions = {}): Promise<boolean> {
    const { partitions, settings: given = {} } = checked("create", options);
    validate(partitions === undefined
      || (Number.isInteger(partitions) && partitions > 0 && partitions < 2 ** 31),
    `partitions is ${shown(partitions, "number")}: pass an integer from 1`);
    validate(isPlainObject(given), 'settings must be an object: pass { "retention.ms": 60000 }');
    const settings = Object.entries(given).map(([name, value]) => ({ name, value: `${value}` }));
    const request = { topic: this.name, partitions, settings };
    return (await this.#shared.cluster.unary("CreateTopic", request)).created;
  }

  /** Returns the log of each partition, for readers and consumers: NAME#0, NAME#1, and so on. */
  async partitions(): Promise<Log[]> {
    const log = this.name + ALL_PARTITIONS;
    const { partitions: length } = await this.#shared.cluster.unary("CountPartitions", { log });
    return Array.from({ length }, (_, index) => new Log(this.#shared, `${this.name}#${index}`));
  }

  /**
   * Works like `append` of a {@link Log}, also if the topic is widened meanwhile. Each key goes to
   * the partition that Kafka's Java client chooses. Writes without a key share any partition. A
   * batch can reach 1,024 partitions. A condition must name its log.
   */
  append(writes: readonly Write[], options?: AppendOptions): Promise<AppendResult> {
    return this.#all.append(writes, options);
  }

  /**
   * Returns the latest value of a key in any partition, or undefined. Reads the whole topic if that
   * is not compacted, or if the value is in another partition than `append` would choose.
   * @throws the code "later-tombstone" if another partition has deleted the key since.
   */
  get(key: Bytes): Promise<Pair | undefined> {
    return this.#all.get(key);
  }
}
