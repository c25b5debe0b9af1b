import type { Call } from "./call.js";
import type { Cluster } from "./cluster.js";
import {
  ConditionFailed, expected, isRefusal, MemberError, ReplogError, SessionTakenOver,
} from "./errors.js";
import { ConditionSupport, unsupported } from "./features.js";
import { Backoff } from "./time.js";
import type { AppendResult } from "./types.js";
import { Pending, type Window } from "./window.js";
import { decode, encode, type Replies } from "./wire.js";

const MAX_LOST_SESSIONS = 3;
// With a full disk, a retry this close to the deadline would only make the outcome unknown.
const LAST_MOMENT_MS = 100;
// Only the text distinguishes a message that is too large from a full disk.
const TOO_LARGE = /, limit (\d+) \(max_message_bytes\)/;

/**
 * Returns true if a member has refused the session, and so all unanswered appends of a call. Its
 * outcome may be "unknown", which refers to earlier calls.
 */
function isLost(error: ReplogError): boolean {
  return error instanceof MemberError && error.status === "FAILED_PRECONDITION";
}

/**
 * Sends the appends of a window, on one call at a time. A number of the session that may be in the
 * log is never used for another batch: the cluster would acknowledge it as a repetition.
 */
export class Appender {
  readonly #backoff = new Backoff();
  readonly #conditions: ConditionSupport;
  #session?: Promise<Replies["OpenSession"]>;
  #firstNumber = 0n; // of the first append in the window
  #answeredMs = -Infinity; // the time of the last reply
  #lostSessions = 0;
  #isRunning = false;
  #send?: () => void; // set while a call is open
  #lastFailure?: ReplogError;
  #ended?: ReplogError;

  constructor(readonly cluster: Cluster, readonly window: Window, readonly name?: string) {
    this.#conditions = new ConditionSupport(cluster);
  }

  /** With `isPatient`, the timeout starts again whenever an earlier append is answered. */
  append(body: Buffer, hasConditions: boolean, timeoutMs: number,
    isPatient: boolean): Promise<AppendResult> {
    if (this.#ended) throw this.#ended;
    const extend = () => (isPatient ? this.#answeredMs + timeoutMs : 0);
    const pending = new Pending(body, hasConditions, timeoutMs, extend, (p) => this.#expire(p));
    this.window.add(pending);
    this.#send?.();
    if (!this.#isRunning) void this.#run();
    return pending.result;
  }

  /** Returns the session, and opens it if necessary. */
  async session(): Promise<Replies["OpenSession"]> {
    if (this.#ended) throw this.#ended;
    return (this.#session ??= this.#open());
  }

  /** Fails all present and future appends. */
  end(cause: ReplogError): void {
    this.#ended ??= cause;
    this.window.drop(this.window.all(), cause);
  }

  async #open(): Promise<Replies["OpenSession"]> {
    try {
      const reply = await this.cluster.unary("OpenSession", { name: this.name });
      // Version 0.1 has opened an anonymous session instead.
      if (this.name && !reply.clusterId) throw unsupported("session names", "the leader runs 0.1");
      if (this.name) this.#conditions.isProven = true;
      this.#firstNumber = reply.lastSequence + 1n;
      this.#lastFailure = undefined;
      return reply;
    } catch (caught) {
      const error = expected(caught);
      this.#session = undefined;
      if (this.name && isLost(error)) this.#fence(error);
      if (!(this.#ended instanceof SessionTakenOver)) throw error;
      throw new SessionTakenOver(this.#ended.message, error.outcome);
    }
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.window.active.length) {
      try {
        const session = await this.session();
        if (this.#needsProof(this.window.active[0])) {
          const refusal = await this.#conditions.prove();
          if (refusal) this.window.drop(this.window.all().filter((p) => p.hasConditions), refusal);
          continue;
        }
        await this.#stream(await this.cluster.start("AppendStream"), session);
      } catch (caught) {
        const error = (this.#lastFailure = expected(caught));
        const unsent = (p: Pending) => !p.mayBeInLog;
        if (isRefusal(error)) this.window.drop(this.window.all().filter(unsent), error);
      }
      if (this.window.active.length) await this.#backoff.pause();
      if (this.#lastFailure?.status !== "RESOURCE_EXHAUSTED") continue;
      for (const pending of this.window.all())
        if (pending.deadlineMs < performance.now() + LAST_MOMENT_MS) this.#expire(pending);
    }
    this.#isRunning = false;
  }

  /** Returns true if an append has conditions that a member might ignore. */
  #needsProof(pending?: Pending): boolean {
    return !!pending?.hasConditions && !this.#conditions.isProven;
  }

  /** Sends appends and receives their replies, until the call ends. */
  async #stream(call: Call, { session, clusterId }: Replies["OpenSession"]): Promise<void> {
    const { active } = this.window;
    const isForwarded = this.cluster.forwards;
    let sent = 0;
    this.#send = () => {
      if (isForwarded && !this.cluster.forwards) {
        if (!sent) call.stream.cancel(); // the next call tries the leader again
        return;
      }
      for (const ackedBelow = this.#firstNumber; sent < active.length; sent++) {
        if (this.#needsProof(active[sent])) {
          if (!sent) call.stream.cancel();
          return;
        }
        const header = { session, clusterId, ackedBelow, sequence: ackedBelow + BigInt(sent) };
        const message = Buffer.concat([encode("AppendStream", header), active[sent].body]);
        call.stream.write(message);
        active[sent].sentBytes = message.length;
      }
    };
    try {
      // Await nothing else here: grpc-js drops unread replies when the call fails.
      for (; ; sent--) {
        this.#send();
        const data = await call.next();
        const reply = data && decode("AppendStream", data);
        if (!active[0]?.sentBytes || reply?.sequence !== this.#firstNumber)
          throw new ReplogError("INTERNAL", `${call.address}: missing or unexpected reply`);
        this.#acknowledge(active[0], reply);
      }
    } catch (error) {
      this.#send = undefined;
      call.stream.cancel();
      this.#recover(expected(error));
    }
  }

  #acknowledge(first: Pending, reply: Replies["AppendStream"]): void {
    first.settle(reply.failedCondition
      ? new ConditionFailed(reply.failedCondition - 1, reply.actualSeq)
      : { firstSeq: reply.firstSeq, lastSeq: reply.lastSeq });
    this.window.remove(first);
    this.#firstNumber++;
    this.#answeredMs = performance.now();
    this.#lostSessions = 0;
    this.#lastFailure = undefined;
    this.#backoff.reset();
  }

  /** Returns the append that the member has rejected, if the error proves that. */
  #findRejected(error: ReplogError): Pending | undefined {
    const { active } = this.window;
    const limit = TOO_LARGE.exec(error.message);
    if (limit) return active.find((p) => p.sentBytes > Number(limit[1]));
    const isRejected = isLost(error) || (error.outcome === "not-applied"
      && (isRefusal(error) || error.status === "RESOURCE_EXHAUSTED"));
    return isRejected ? active[0] : undefined;
  }

  /** Handles the end of a call. */
  #recover(error: ReplogError): void {
    const { active } = this.window;
    this.#lastFailure = error;
    if (!active[0]?.sentBytes) return;
    const rejected = this.#findRejected(error);
    const isTaken = rejected && error.status === "ALREADY_EXISTS";
    // After a number that is not in the log, the server accepts no higher one of the session.
    const isGap = rejected && (isLost(error) || !(isTaken || rejected.isUnknown));
    const end = isGap ? active.indexOf(rejected) : active.length;
    for (const [i, pending] of active.entries()) {
      pending.isUnknown ||= pending.sentBytes > 0 && i < end && pending !== rejected;
      pending.sentBytes = 0;
    }
    const first = rejected ?? active[0];
    if (isTaken || isLost(error)) {
      if (isTaken || (!this.name && ++this.#lostSessions > MAX_LOST_SESSIONS))
        this.window.drop([first], error);
      if (this.name) this.#fence(error);
      else this.#retireSession(error);
    } else if (isRefusal(error) || (rejected && TOO_LARGE.test(error.message))) {
      // A refusal proves nothing about an earlier attempt. A named session has to repeat that.
      if (!first.isUnknown) this.window.drop([first], error);
      else if (!this.name) this.#retireSession(error);
    }
  }

  /** Gives up an anonymous session. Only appends that are not in the log move to the next one. */
  #retireSession(cause: ReplogError): void {
    this.window.drop(this.window.active.filter((p) => p.isUnknown), cause);
    this.#session = undefined;
  }

  /** Ends a named session. Opening it again would take the name back from the successor. */
  #fence({ message }: ReplogError): void {
    this.end(new SessionTakenOver(`session ${this.name} was taken over: ${message}`));
  }

  /** Reports a deadline. An append that may be in the log stays: later numbers depend on it. */
  #expire(pending: Pending): void {
    const isWaiting = this.window.waiting.has(pending);
    const isFull = isWaiting || this.#lastFailure?.status === "RESOURCE_EXHAUSTED";
    const status = isFull && !pending.mayBeInLog ? "RESOURCE_EXHAUSTED" : "DEADLINE_EXCEEDED";
    const cause = this.#lastFailure ?? this.cluster.lastFailure;
    const text = `no ${isWaiting ? "space in the window" : "reply"} within ${pending.timeoutMs} ms`;
    pending.fail(new ReplogError(status, cause ? `${text}; last failure: ${cause.message}` : text));
    if (!pending.mayBeInLog) this.window.remove(pending);
  }
}
