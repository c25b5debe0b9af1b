// Polls status.json, and updates the views.
import { addSample, showCharts } from "./charts.js";
import { byId } from "./dom.js";
import { showEvents } from "./events.js";
import { showHealth, showNoAnswer } from "./health.js";
import { showGroups } from "./groups.js";
import { showJobs } from "./jobs.js";
import { showLog } from "./log.js";
import { showLogs } from "./logs.js";
import { showMembers } from "./members.js";
import { measure } from "./rates.js";

const INTERVAL_MS = 1000;
const MIN_PAUSE_MS = 300; // an earlier request would get the same answer from the member's cache
const TIMEOUT_MS = 4000;

let status = null; // the last answer
let receivedMs = 0;
let isStale = false;

const chosen = (id) => byId(id).querySelector(":checked").value;

function showCluster() {
  if (!status) return;
  byId("cluster").hidden = false;
  showMembers(status, isStale);
  showCharts(Number(chosen("span")));
  showJobs(status);
  showGroups(status);
  showLogs(status);
  showLog(status);
  showEvents(status, chosen("filter") === "all");
}

async function fetchStatus() {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const response = await fetch("status.json", { signal }).catch(() => {
    throw new Error(signal.aborted ? "The request timed out" : "The connection failed");
  });
  if (response.ok) return response.json();
  const isText = response.headers.get("Content-Type")?.startsWith("text/plain");
  throw new Error(isText ? (await response.text()).trim() : `HTTP status ${response.status}`);
}

async function poll() {
  const beganMs = performance.now();
  try {
    const fresh = await fetchStatus();
    showHealth(fresh);
    addSample(measure(isStale ? null : status, fresh));
    status = fresh;
    receivedMs = Date.now();
    isStale = false;
  } catch (error) {
    showNoAnswer(error.message, status, Date.now() - receivedMs);
    addSample({});
    isStale = true;
  }
  setTimeout(poll, Math.max(MIN_PAUSE_MS, beganMs + INTERVAL_MS - performance.now()));
  showCluster();
}

document.addEventListener("change", showCluster);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", showCluster);
poll();
