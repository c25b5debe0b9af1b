const TIMEOUT_MS = 4000;
const OF_PROXY = "A proxy has answered instead of the member: reload this page to log in";

/**
 * Keeps offsets above 2^53 exact, in browsers that pass the source.
 * @param {string} key @param {unknown} value @param {{source: string}} [context]
 */
const exact = (key, value, context) =>
  (key.endsWith("offset") && context ? BigInt(context.source) : value);

/** Throws an error with a message for the user. @param {string} url */
export async function fetchJson(url) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(url, { signal }).catch(async () => {
    // The page's policy blocks a redirect to a login at another host.
    const probe = await fetch(url, { signal, redirect: "manual" }).catch(() => null);
    if (probe?.type === "opaqueredirect") throw new Error(OF_PROXY);
    throw new Error(signal.aborted ? "The request timed out" : "The connection failed");
  });
  const isHtml = response.headers.get("Content-Type")?.startsWith("text/html");
  if (response.ok ? isHtml : [401, 403].includes(response.status)) throw new Error(OF_PROXY);
  if (response.ok) return JSON.parse(await response.text(), exact);
  const isText = response.headers.get("Content-Type")?.startsWith("text/plain");
  throw new Error(isText ? (await response.text()).trim() : `HTTP status ${response.status}`);
}
