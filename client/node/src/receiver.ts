import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import { expected, isRefusal, ReplogError } from "./errors.js";
import { Backoff } from "./time.js";
import { decode, encode, type Replies } from "./wire.js";

const HEARTBEAT_MS = 3000; // between the empty replies of a read with `follow`

/**
 * Yields the replies of a Read or Scan, until its end or the signal. After a failure it continues
 * on another member with a new `request()`, which throws if that is impossible.
 */
export async function* receive<M extends "Read" | "Scan">(
  cluster: Cluster, method: M, request: (failure?: ReplogError) => object,
  { follow, signal }: { follow?: boolean; signal?: AbortSignal } = {},
): AsyncGenerator<Replies[M]> {
  const silenceMs = cluster.timeoutMs + (follow ? HEARTBEAT_MS : 0);
  const backoff = new Backoff();
  const damaged = new Set<string>();
  let deadlineMs: number | undefined;
  let failure: ReplogError | undefined;
  while (!signal?.aborted) {
    const message = encode(method, request(failure));
    let call: Call | undefined;
    const cancel = () => call?.stream.cancel();
    signal?.addEventListener("abort", cancel);
    try {
      call = await cluster.start(method);
      call.stream.end(message);
      for (let data; !signal?.aborted && (data = await call.next(silenceMs)); ) {
        deadlineMs = undefined;
        backoff.reset();
        damaged.clear();
        yield decode(method, data);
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
    const status = failure.status === "NOT_FOUND" ? "FAILED_PRECONDITION" : failure.status;
    if (isRefusal(failure) || damaged.size === cluster.members.length)
      throw new ReplogError(status, failure.message);
    deadlineMs ??= performance.now() + cluster.timeoutMs;
    if (performance.now() >= deadlineMs) {
      const text = `no member could be read from within ${cluster.timeoutMs} ms`;
      throw new ReplogError("UNAVAILABLE", `${text}; last failure: ${failure.message}`);
    }
    await backoff.pause(deadlineMs);
  }
}
