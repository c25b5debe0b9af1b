import { isIP } from "node:net";
import * as grpc from "@grpc/grpc-js";
import { Call } from "./call.js";
import { expected, ReplogError } from "./errors.js";
import { Lanes } from "./lanes.js";
import { credentials } from "./tls.js";
import type { Tls } from "./types.js";
import { Version } from "./version.js";

const CONNECT_MS = 1000; // other members are tried after this time
const REDIAL_MS = 10000; // a slow connection attempt is abandoned after this time
const AVOID_MS = 2000;
const UNREACHABLE_MS = 3000; // longer than an election
// grpc-js ends a connection if a PING is late, even while data moves. On a slow link it waits behind
// a large message. So the time grows if a member that seemed silent accepts the next connection.
const PING_MS = 2000;
const MAX_PING_MS = 32000;
const MIN_CALLS = 16; // the smallest `max_calls`
const FORGET_MS = 300000;
const CHANNEL_OPTIONS: grpc.ChannelOptions = {
  "grpc.keepalive_time_ms": 1000,
  "grpc.enable_retries": 0,
  "grpc.enable_channelz": 0,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.service_config_disable_resolution": 1,
  "grpc.max_receive_message_length": 16 * 2 ** 20,
  "grpc-node.flow_control_window": 2 ** 20,
};

/** Returns the hint for a failure of the proxy that grpc-js has taken from the environment. */
function proxyHint(): string {
  const { env } = process;
  const variable = ["grpc_proxy", "https_proxy", "http_proxy"].find((name) => env[name]);
  const exceptions = env.no_grpc_proxy ? "no_grpc_proxy, which replaces no_proxy" : "no_proxy";
  return `the connection uses the proxy in the environment variable ${variable}: to bypass it, `
    + `add the host to ${exceptions}`;
}

/** The connection to one address. */
export class Member {
  /** True if the last connection attempt has failed because of a certificate. */
  isRefused = false;
  /** The next connection waits at least this long for the answer to a PING. */
  minPingMs = 0;
  readonly version: Version;
  #channel?: grpc.Client;
  #side?: Member;
  #lanes?: Lanes;
  #connecting?: Promise<grpc.Client>;
  #dialedMs = 0;
  #pingMs = PING_MS;
  #droppedMs = -Infinity;
  #down?: { firstMs: number; lastMs: number };

  constructor(readonly address: string, readonly tls?: Tls) {
    this.version = new Version(address);
  }

  /** A second connection, on which the renewal of a lease does not wait for large messages. */
  get side(): Member {
    return (this.#side ??= new Member(this.address, this.tls));
  }

  /** The connections for long calls. */
  get lanes(): Lanes {
    return (this.#lanes ??= new Lanes(this, () => new Member(this.address, this.tls)));
  }

  /** The channel, if it is connected. */
  get channel(): grpc.Client | undefined {
    return this.isReady ? this.#channel : undefined;
  }

  /**
   * The limit of concurrent calls that the peer has announced. grpc-js has no interface for it, and
   * queues further calls silently. If its fields change, the result is safe for every member.
   */
  get maxCalls(): number {
    const picker = (this.#channel?.getChannel() as any)?.internalChannel?.currentPicker;
    const session = picker?.subchannel?.getRealSubchannel?.().transport?.session;
    return session?.remoteSettings?.maxConcurrentStreams || MIN_CALLS;
  }

  /** True if a call can start at once. */
  get isReady(): boolean {
    return this.#state() === grpc.connectivityState.READY;
  }

  /** True if a connection attempt has failed recently, or the member is too old. */
  get isAvoided(): boolean {
    if (this.version.isOld) return true;
    return !!this.#down && performance.now() < this.#down.lastMs + AVOID_MS && !this.isReady;
  }

  /** True if all connection attempts have failed for some time, or the member is too old. */
  get isUnreachable(): boolean {
    if (this.version.isOld) return true;
    return this.isAvoided && performance.now() > this.#down!.firstMs + UNREACHABLE_MS;
  }

  /** Returns a connected channel, or throws UNAVAILABLE. */
  async connect(timeoutMs: number): Promise<grpc.Client> {
    const channel = this.channel ?? await this.#join(timeoutMs);
    this.#down = undefined;
    this.isRefused = false;
    return channel;
  }

  /** Notes the end of a call on a channel, which has lasted for some time. */
  noteEnd(channel: grpc.Client, end: grpc.StatusObject, lastedMs: number): void {
    if (channel !== this.#channel || end.code !== grpc.status.UNAVAILABLE
      || !/Connection dropped/.test(end.details) || lastedMs < this.#pingMs) return;
    this.#pingMs = Math.min(4 * this.#pingMs, MAX_PING_MS);
    this.#droppedMs = performance.now();
    this.#hangUp();
  }

  close(): void {
    this.#side?.close();
    this.#lanes?.close();
    this.#hangUp();
  }

  /** Waits for the present connection attempt, which may have a longer timeout, or makes one. */
  #join(timeoutMs: number): Promise<grpc.Client> {
    const running = this.#connecting;
    if (!running) {
      return (this.#connecting = this.#probe(Math.min(timeoutMs, CONNECT_MS))
        .finally(() => (this.#connecting = undefined)));
    }
    return timeoutMs >= CONNECT_MS ? running : new Promise((resolve, reject) => {
      const fail = () => reject(new ReplogError("UNAVAILABLE",
        `cannot connect to ${this.address}: no answer before the deadline`));
      const timer = setTimeout(fail, Math.max(0, timeoutMs));
      void running.then(resolve, reject).finally(() => clearTimeout(timer));
    });
  }

  #hangUp(): void {
    this.#channel?.close();
    this.#channel = undefined;
  }

  get #target(): string {
    return `dns:${this.address}`;
  }

  #state(): grpc.connectivityState | undefined {
    return this.#channel?.getChannel().getConnectivityState(false);
  }

  #dial(): grpc.Client {
    const host = this.address.replace(/^\[|\]?:\d+$/g, "");
    if (performance.now() > this.#droppedMs + FORGET_MS) this.#pingMs = PING_MS;
    const options = { ...CHANNEL_OPTIONS };
    options["grpc.keepalive_timeout_ms"] = Math.max(this.#pingMs, this.minPingMs);
    // Node does not allow an IP address as SNI. The certificate is still checked against `host`.
    if (this.tls && isIP(host)) options["grpc.ssl_target_name_override"] = "replog";
    this.#hangUp();
    this.#dialedMs = performance.now();
    try {
      return new grpc.Client(this.#target, credentials(this.tls, host), options);
    } catch (error) {
      if ((error as Error).name !== "URIError") throw error;
      throw new ReplogError("INVALID_ARGUMENT", `a URL has a malformed %-escape; ${proxyHint()}`);
    }
  }

  /** Connects by means of a health check, because only a call reports why a connection fails. */
  async #probe(timeoutMs: number): Promise<grpc.Client> {
    const isDialing = this.#state() === grpc.connectivityState.CONNECTING;
    if (!isDialing || performance.now() > this.#dialedMs + REDIAL_MS) this.#channel = this.#dial();
    const channel = this.#channel!;
    try {
      await new Call(channel, this.address, "/grpc.health.v1.Health/Check", undefined, timeoutMs)
        .exchange(Buffer.alloc(0));
    } catch (error) {
      if (this.isReady) return channel;
      const { status, message } = expected(error);
      if (status !== "DEADLINE_EXCEEDED" || this.#pingMs > PING_MS) this.#hangUp();
      this.#pingMs = PING_MS;
      this.#down = { firstMs: performance.now(), ...this.#down, lastMs: performance.now() };
      this.isRefused = /certificate|SSL routines/.test(message);
      let hint = /Protocol error/.test(message) ? "; if it uses TLS, set the option tls" : "";
      if (channel.getChannel().getTarget() !== this.#target) hint += `; ${proxyHint()}`;
      throw new ReplogError("UNAVAILABLE", `cannot connect to ${message}${hint}`);
    }
    return channel;
  }
}
