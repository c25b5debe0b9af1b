import { isIPv6 } from "node:net";
import { validate } from "./errors.js";

/** Returns why a text is no HOST:PORT, or undefined if it is. */
export function addressProblem(address: string): string | undefined {
  if (address.includes("://")) return "has a scheme: remove it";
  const [, host = address, port] = /^(.*):([^:\]]*)$/.exec(address) ?? [];
  if (isIPv6(address) || isIPv6(host)) return "is an IPv6 address without brackets: add them";
  if (!/^([\w.-]+|\[[\w:.%]+\])$/.test(host)) return "has no valid host";
  if (!port) return "has no port: add one, such as :7401";
  const isValid = /^\d{1,5}$/.test(port) && Number(port) >= 1 && Number(port) <= 65535;
  return isValid ? undefined : "has no valid port: choose 1 to 65535";
}

/** Returns the distinct addresses of a list, or throws INVALID_ARGUMENT. */
export function parseEndpoints(endpoints: string | readonly string[]): string[] {
  const entries = typeof endpoints === "string" ? endpoints.split(",") : (endpoints ?? []);
  validate(Array.isArray(entries) && entries.every((entry) => typeof entry === "string"),
    'endpoints must be an array of strings, or "HOST:PORT,HOST:PORT,..."');
  const addresses = entries.map((entry) => entry.trim()).filter(Boolean);
  validate(addresses.length, "endpoints are missing: pass HOST:PORT of some members");
  for (const address of addresses) {
    const problem = addressProblem(address);
    const shown = address.replace(/^(\w+:\/\/)?.*@/s, "$1...@"); // without a password
    validate(!problem, `endpoint "${shown}" is not HOST:PORT (or [IPV6]:PORT); it ${problem}`);
  }
  return [...new Set(addresses)];
}
