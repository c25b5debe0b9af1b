import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { expected, isNoLog, isRefusal, ReplogError } from "./errors.js";
import { unsupported } from "./features.js";
import { Backoff } from "./time.js";
import { decode, encode, type Fields, type Replies, serviceOf } from "./wire.js";

const HEARTBEAT_MS = 3000; // between the empty replies of a read with `follow`

interface Options<Reply> {
  follow?: boolean;
  signal?: AbortSignal;
  /** Returns the feature that a member has ignored, according to its first reply or its end. */
  ignored?: (first?: Reply) => string | undefined;
}

/**
 * Yields the replies of a Read or Scan, until its end or the signal. After a failure it continues
 * on another member with a new `request()`, which throws if that is impossible.
 */
export async function* receive<M extends "Read" | "Scan">(
  cluster: Cluster, method: M, request: (failure?: ReplogError) => Fields,
  { follow, signal, ignored }: Options<Replies[M]> = {},
): AsyncGenerator<Replies[M]> {
  const silenceMs = cluster.timeoutMs + (follow ? HEARTBEAT_MS : 0);
  const backoff = new Backoff();
  const damaged = new Set<string>();
  const tried = new Set<string>(); // since a member has ignored a part of the request
  let refusal: ReplogError | undefined; // names that part
  let deadlineMs: number | undefined;
  let failure: ReplogError | undefined;
  while (!signal?.aborted) {
    const fields = request(failure), message = encode(method, fields);
    const member = cluster.untried(tried);
    let call: Call | undefined;
    const cancel = () => call?.stream.cancel();
    signal?.addEventListener("abort", cancel);
    try {
      call = await cluster.start(serviceOf(method, fields), method, Infinity, member);
      call.stream.end(message);
      for (let isFirst = true; !signal?.aborted; isFirst = false) {
        const data = await call.next(silenceMs);
        const reply = data && decode(method, data);
        const feature = isFirst && ignored?.(reply);
        if (feature) {
          refusal = unsupported(feature, `${member.address} runs an older version`);
          throw new ReplogError("UNAVAILABLE", refusal.message);
        }
        if (!reply) break;
        deadlineMs = refusal = undefined;
        backoff.reset();
        damaged.clear();
        tried.clear();
        yield reply;
      }
      return;
    } catch (error) {
      failure = expected(error);
    } finally {
      signal?.removeEventListener("abort", cancel);
      cancel();
    }
    if (signal?.aborted) return;
    cluster.checkOpen();
    if (call && failure.status === "DATA_LOSS") damaged.add(call.address);
    // A missing consumer has the same status as in the C library.
    const lacksConsumer = failure.status === "NOT_FOUND" && !isNoLog(failure);
    const status = lacksConsumer ? "FAILED_PRECONDITION" : failure.status;
    if (isRefusal(failure) || damaged.size === cluster.members.length)
      throw new ReplogError(status, failure.message);
    if (refusal && cluster.areAll(tried.add(member.address))) throw refusal;
    deadlineMs ??= performance.now() + cluster.timeoutMs;
    if (performance.now() >= deadlineMs) {
      const text = `no member could be read from within ${cluster.timeoutMs} ms`;
      throw new ReplogError("UNAVAILABLE", `${text}; last failure: ${failure.message}`);
    }
    await backoff.pause(deadlineMs);
  }
}
