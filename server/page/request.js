const TIMEOUT_MS = 4000;

/**
 * Keeps offsets above 2^53 exact, in browsers that pass the source.
 * @param {string} key @param {unknown} value @param {{source: string}} [context]
 */
const exact = (key, value, context) =>
  (key.endsWith("offset") && context ? BigInt(context.source) : value);

/** Throws an error with a message for the user. @param {string} url */
export async function fetchJson(url) {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch(url, { signal }).catch(() => {
    throw new Error(signal.aborted ? "The request timed out" : "The connection failed");
  });
  if (response.ok) return JSON.parse(await response.text(), exact);
  const isText = response.headers.get("Content-Type")?.startsWith("text/plain");
  throw new Error(isText ? (await response.text()).trim() : `HTTP status ${response.status}`);
}
