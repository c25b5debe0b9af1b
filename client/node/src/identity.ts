import * as grpc from "@grpc/grpc-js";

const HEADER = "replog-cluster";
const FOREIGN = "the call is for cluster "; // begins the refusal of another cluster

/** Keeps a client with one cluster: the given one, or the first one that replies. */
export class Identity {
  #id: string;
  readonly #foreign = new Set<string>(); // addresses of other clusters

  constructor(clusterId: bigint, readonly addresses: () => string[]) {
    this.#id = clusterId ? clusterId.toString(16).padStart(16, "0") : "";
  }

  /** Names the cluster in the metadata of a request, once it is known. */
  name(metadata: grpc.Metadata): void {
    if (this.#id) metadata.set(HEADER, this.#id);
  }

  /** Notes the headers of an answer. Returns a text if it comes from another cluster. */
  check(address: string, headers: grpc.Metadata): string | undefined {
    const found = String(headers.get(HEADER)[0] ?? "");
    this.#id ||= found;
    this.#foreign.delete(address);
    if (found && found !== this.#id) return `${FOREIGN}${this.#id}, and this is cluster ${found}`;
    return undefined;
  }

  /** Makes the refusal of another cluster UNAVAILABLE, until all members have refused. */
  translate(address: string, end: grpc.StatusObject): grpc.StatusObject {
    if (end.code !== grpc.status.FAILED_PRECONDITION || !end.details.startsWith(FOREIGN)) return end;
    if (!end.details.includes("belongs to none")) this.#foreign.add(address);
    if (this.addresses().some((other) => !this.#foreign.has(other)))
      return { ...end, code: grpc.status.UNAVAILABLE };
    this.#foreign.clear();
    return end;
  }
}
