import { setImmediate as nextTurn } from "node:timers/promises";
import { Appender } from "./appender.js";
import { compressionField, findLog, listLogs, toLogInfo, validateMessageBytes } from "./catalog.js";
import { Cluster } from "./cluster.js";
import { parseEndpoints } from "./endpoints.js";
import { expected, noLog, positive, ReplogError, validate, validateName } from "./errors.js";
import { Log, type Shared } from "./log.js";
import { checked } from "./options.js";
import { Topic } from "./topic.js";
import { Turns } from "./turns.js";
import type { ClientOptions, LogInfo, LogOptions, LogSettings, Session } from "./types.js";
import { Window } from "./window.js";
import { validateUint64 } from "./wire.js";

function share(endpoints: string | readonly string[], options: ClientOptions): Shared {
  const { sessionName, window = 256, windowBytes = 16 * 2 ** 20 } = checked("Client", options);
  if (options.tls) checked("tls", options.tls);
  if (sessionName !== undefined) validateName("sessionName", `${sessionName}`);
  const cluster = new Cluster(parseEndpoints(endpoints), { ...options });
  const newWindow = () =>
    new Window(positive("window", window, 1024), positive("windowBytes", windowBytes));
  const appender = new Appender(cluster, newWindow(), sessionName);
  const allAppender = sessionName ? appender : new Appender(cluster, newWindow(), undefined, true);
  return {
    cluster, appender, allAppender, placing: new Set(), producers: new Set(), turns: new Turns(),
  };
}

/**
 * A client of one cluster. It finds the leader, and retries calls until their timeout. Any number
 * of tasks may share it. Its methods fail with {@link ReplogError}. Those of {@link Log} use the
 * default log.
 */
export class Client extends Log {
  readonly #shared: Shared;

  /**
   * Creates a client, which connects at its first call.
   * @param endpoints HOST:PORT of several members, as an array or separated by commas.
   */
  constructor(endpoints: string | readonly string[], options: ClientOptions = {}) {
    const shared = share(endpoints, options);
    super(shared);
    this.#shared = shared;
  }

  /** Takes over `sessionName`, unless an append has done so, and returns its previous state. */
  async session(): Promise<Session> {
    const { appender } = this.#shared;
    if (!appender.name)
      throw new ReplogError("FAILED_PRECONDITION", "session has no name: set option sessionName");
    const { lastSequence, lastSeq } = await appender.session();
    return { lastSequence, lastSeq };
  }

  /**
   * Returns the log with this name, without a call to the cluster. It uses the connections, the
   * window and the session of the client, and needs no closing.
   */
  log(name: string): Log {
    validateName("log name", name);
    return new Log(this.#shared, name);
  }

  /**
   * Returns the topic with this name, likewise. Calls of `log(name)` fail with the code
   * "whole-topic" if it has several partitions.
   */
  topic(name: string): Topic {
    return new Topic(this.#shared, name);
  }

  /**
   * Creates a log, or returns an existing one with the same settings. With other ones, it fails
   * with ALREADY_EXISTS.
   */
  async createLog(name: string, options: LogOptions = {}): Promise<LogInfo> {
    validateName("log name", name);
    const { retainMs, retainBytes, noKv, compression: codec, maxMessageBytes } =
      checked("createLog", options);
    validateMessageBytes(maxMessageBytes);
    validateUint64({ retainMs, retainBytes });
    const compression = compressionField(codec);
    const request = { log: name, retainMs, retainBytes, noKv, compression, maxMessageBytes };
    return toLogInfo((await this.#shared.cluster.unary("CreateLog", request)).info);
  }

  /** Changes the given settings of a log. 0n removes a limit. */
  async setLog(name: string, settings: LogSettings): Promise<LogInfo> {
    validateName("log name", name);
    const { retainMs, retainBytes, compression: codec, maxMessageBytes } =
      checked("setLog", settings);
    validateMessageBytes(maxMessageBytes);
    validateUint64({ retainMs, retainBytes });
    const compression = compressionField(codec);
    validate([retainMs, retainBytes, compression, maxMessageBytes].some((v) => v !== undefined),
      "setLog has nothing to change: pass retainMs, retainBytes, compression or maxMessageBytes");
    const request = { log: name, retainMs, retainBytes, compression, maxMessageBytes };
    return toLogInfo((await this.#shared.cluster.unary("SetLog", request)).info);
  }

  /**
   * Deletes a log with its records, keys and consumers. Without `force`, it fails with
   * FAILED_PRECONDITION if a consumer has `hold`.
   */
  async deleteLog(name: string, options: { force?: boolean } = {}): Promise<void> {
    validateName("log name", name);
    const { force } = checked("deleteLog", options), { cluster } = this.#shared;
    const log = await findLog(cluster, name);
    // No log has this id. The cluster then reports whether the log or the right to it is missing.
    const id = log?.id ?? 2n ** 64n - 1n;
    try {
      // With the id, a retry cannot delete a new log of this name.
      await cluster.unary("DeleteLog", { log: name, id, force });
    } catch (caught) {
      const error = expected(caught);
      if (error.code === "no-log" && !log) throw noLog(name, "logs() returns the existing ones");
      if (error.code !== "no-log" || error.outcome !== "unknown") throw error;
    }
  }

  /** Returns the named logs whose names begin with the prefix, in the order of their names. */
  async logs(prefix = ""): Promise<LogInfo[]> {
    if (prefix !== "") validateName("prefix", prefix);
    return listLogs(this.#shared.cluster, prefix);
  }

  /**
   * Ends appends, records of producers, reads and other calls with CANCELLED: first await `flush`.
   * Stores the committed positions within the timeout, and closes the connections. Never rejects.
   * @returns false if a position was not stored, and only REPLOG_COMMIT_FAILED has reported that.
   * The process then exits with 1 instead of 0, unless the consumer was moved or deleted.
   */
  async close(): Promise<boolean> {
    const { cluster, appender, allAppender, producers } = this.#shared;
    const cause = new ReplogError("CANCELLED", "client was closed");
    const cancels = appender.window.active.length || allAppender.window.active.length;
    appender.close(cause);
    allAppender.close(cause);
    await Promise.all([cluster.close(), ...[...producers].map((producer) => producer.drain())]);
    if (cancels) await nextTurn(); // Node reports unhandled rejections before the caller can exit
    return !cluster.lostCommits;
  }
}
