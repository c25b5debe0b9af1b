// Polls status.json, and updates the views.
import { addSample, showCharts } from "./charts.js";
import { byId } from "./dom.js";
import { showEvents } from "./events.js";
import { showHealth, showNoAnswer } from "./health.js";
import { refreshInventory } from "./inventory.js";
import { showLog } from "./log.js";
import { showMembers } from "./members.js";
import { measure } from "./rates.js";
import { fetchJson } from "./request.js";

const INTERVAL_MS = 1000;
const MIN_PAUSE_MS = 300; // an earlier request would get the same answer from the member's cache

let status = null; // the last answer
let receivedMs = 0;
let isStale = false;

const chosen = (id) => byId(id).querySelector(":checked").value;

function showCluster() {
  if (!status) return;
  byId("cluster").hidden = false;
  showMembers(status, isStale);
  showCharts(Number(chosen("span")));
  showLog(status);
  showEvents(status, chosen("filter") === "all");
}

async function poll() {
  const beganMs = performance.now();
  try {
    const fresh = await fetchJson("status.json");
    refreshInventory();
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
