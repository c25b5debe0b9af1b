/** Keeps calls from members before version 0.8, which would ignore parts of a request. */
import { Type } from "protobufjs/light";
import type { Call } from "./call.js";
import { expected, isOutage, ReplogError } from "./errors.js";
import { Waiters } from "./time.js";

export const REFLECTION = "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";
const SYMBOL = "replog.v1.Admin.AlignTime"; // exists since version 0.8
// A request with the field file_containing_symbol.
const PROBE = Buffer.from([(4 << 3) | 2, SYMBOL.length, ...Buffer.from(SYMBOL)]);
const RESPONSE = Type.fromJSON("Response", {
  fields: { error: { id: 7, type: "Error" } },
  nested: { Error: { fields: { code: { id: 1, type: "int32" } } } },
});
const NOT_FOUND = 5;
const OLD_MS = 10000; // an old member is avoided for this time

/** Returns the refusal of a member. */
export function oldMember(address: string, status: ReplogError["status"] = "FAILED_PRECONDITION") {
  return new ReplogError(status, `the member at ${address} runs a version before 0.8: upgrade the `
    + "cluster, or use the client of its version", "not-applied", { code: "old-members" });
}

/** What a client knows about the version of one member. */
export class Version {
  hasPassed = false;
  #refusedMs = -Infinity;
  #probe?: { waiters: Waiters; result?: boolean | ReplogError };

  constructor(readonly address: string) {}

  /** True if the member has recently failed the probe. */
  get isOld(): boolean {
    return !this.hasPassed && performance.now() < this.#refusedMs + OLD_MS;
  }

  /**
   * Returns false for an old member. Throws if the probe had no result. `start` begins a call of
   * REFLECTION, unless one is open.
   */
  async check(start: () => Call, deadlineMs: number): Promise<boolean> {
    const probe = (this.#probe ??= this.#begin(start()));
    await probe.waiters.until(() => probe.result !== undefined, deadlineMs - performance.now());
    if (typeof probe.result === "boolean") return probe.result;
    throw probe.result
      ?? new ReplogError("DEADLINE_EXCEEDED", `${this.address}: no answer before the deadline`);
  }

  #begin(call: Call) {
    const probe = { waiters: new Waiters(), result: undefined as boolean | ReplogError | undefined };
    void this.#ask(call).then((result) => {
      [this.#probe, probe.result] = [undefined, result];
      probe.waiters.notify();
    });
    return probe;
  }

  async #ask(call: Call): Promise<boolean | ReplogError> {
    try {
      const { error } = RESPONSE.toObject(RESPONSE.decode(await call.exchange(PROBE)));
      if (error?.code === NOT_FOUND) this.#refusedMs = performance.now();
      return (this.hasPassed = error?.code !== NOT_FOUND);
    } catch (caught) {
      const error = expected(caught), { status, message } = error;
      if (isOutage(error) || status === "RESOURCE_EXHAUSTED" || status === "UNKNOWN")
        return new ReplogError(status, message);
      // The probe itself was refused, as by a proxy. The call then gets its own result.
      this.hasPassed ||= status !== "PERMISSION_DENIED" && status !== "UNAUTHENTICATED";
      return true;
    }
  }
}
