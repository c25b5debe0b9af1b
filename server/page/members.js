// One card for each member, and for each directory that waits to become one.
import { byId, el, facts, prose, update } from "./dom.js";
import { bytes, capitalized, count, date, duration, micros } from "./format.js";
import { icon } from "./icons.js";

const FINDINGS = {
    diverged : [ "critical", "Log diverged" ],
    disk_full : [ "critical", "Disk full" ],
    damaged : [ "critical", "Data damaged" ],
    disk_stalled : [ "critical", "Disk stalled" ],
    superseded : [ "critical", "Cluster replaced" ],
    promised : [ "critical", "Left for a promotion" ],
    archive_damaged : [ "critical", "Archive damaged" ],
    stuck : [ "warning", "Stuck" ],
    removed : [ "warning", "Removed" ],
    cut_off : [ "warning", "Cut off from leader" ],
    expired : [ "critical", "Certificate expired" ],
    disk_low : [ "warning", "Disk nearly full" ],
    store_lagging : [ "warning", "Store lags" ],
    access_file : [ "warning", "Invalid access file" ],
    undecodable : [ "warning", "Undecodable batch" ],
    archive_failing : [ "warning", "Archive fails" ],
    archive_suspended : [ "warning", "Backup suspended" ],
    archive_lagging : [ "warning", "Backup lags" ],
    standby_away : [ "warning", "Standby away" ],
    standby_lagging : [ "warning", "Standby lags" ],
    starting : [ "info", "Waits for data" ],
    seeding : [ "info", "Seeding" ],
    lagging : [ "info", "Catching up" ],
    expires : [ "warning", "Renew certificate" ],
    clock_wrong : [ "warning", "Clock differs" ],
    scrub_overdue : [ "warning", "Scrub overdue" ],
    archive_beginning : [ "info", "Backup begins" ],
};

// Returns the level and the name of a member's worst condition.
function condition(m, status) {
  const hasLeader = status.health.state !== "no_leader";
  if (m.finding === "away") {
    const level = hasLeader ? "warning" : "critical";
    return [level, m.silence_ms >= 1000 ? `Away for ${duration(m.silence_ms)}` : "Away"];
  }
  const found = FINDINGS[m.finding];
  if (!hasLeader && m.online && found?.[0] !== "critical") {
    return ["warning", m.state === "leader" ? "Has no majority" : "Has no leader"];
  }
  return found ?? (m.problem ? ["warning", "Limited service"] : ["ok", "Online"]);
}

function bar(name, text, share, level) {
  return el("div", { "data-key": name }, facts([name, text]),
    el("progress", { class: level, value: share, "aria-hidden": true }));
}

function disk(m) {
  const { disk_free_bytes: free, disk_total_bytes: total } = m;
  const level = { low: "warning", full: "critical" }[m.disk] ?? "unknown";
  return total && bar("Disk", `${bytes(free)} free of ${bytes(total)}`, 1 - free / total, level);
}

// A standby also knows its lag without a leader.
function standbyLag(m, { standbys }) {
  const ms = standbys.find(({ id }) => id === m.id)?.lag_ms ?? null;
  if (ms === null) return "unknown";
  return ms ? `${ms < 120e3 ? micros(1000 * ms) : duration(ms)} behind` : "none";
}

function replication(m, status) {
  if (m.online && m.seeding_bytes) {
    return [
      bar("Copied", `${bytes(m.seeded_bytes)} of ${bytes(m.seeding_bytes)}`,
        m.seeded_bytes / m.seeding_bytes, "info"),
      facts(["Time left", m.seeding_left_ms && `about ${duration(m.seeding_left_ms)}`])];
  }
  if (m.role === "standby") return facts(["Lag", standbyLag(m, status)]);
  if (!status.leader || m.lag_bytes === null) return facts(["Lag", "unknown"]);
  return facts(["Lag", m.lag_bytes ? `${bytes(m.lag_bytes)} behind` : "none"]);
}

function certificate(m, nowMs) {
  if (!m.certificate_expires_s) return "";
  const leftMs = m.certificate_expires_s * 1000 - nowMs;
  return leftMs > 0 ? `expires in ${duration(leftMs)}` : `expired ${duration(-leftMs)} ago`;
}

function clockOffset(ms) {
  if (typeof ms !== "number") return "";
  if (Math.abs(ms) <= 1000) return "agrees with the cluster's time";
  return `${duration(Math.abs(ms))} ${ms > 0 ? "ahead of" : "behind"} the cluster's time`;
}

function lastScrub(m) {
  if (typeof m.has_scrubbed !== "boolean") return "";
  if (m.scrub_age_ms === null) return "off";
  const age = duration(m.scrub_age_ms);
  return m.has_scrubbed ? `${age} ago` : `none in ${age}`;
}

function scrubProgress({ scrub_done_bytes: done, scrub_total_bytes: total }) {
  return total && `${bytes(done)} of ${bytes(total)}`;
}

function unrepaired(range) {
  const log = range.log === "" ? "the default log" : `log ${range.log ?? "(name hidden)"}`;
  const records = range.end_offset > range.first_offset
    ? `offsets ${range.first_offset} to ${BigInt(range.end_offset) - 1n}`
    : `seq ${range.first_seq} to ${range.last_seq}`;
  return `Lacks ${records} of ${log}: ${range.lost ? "no member has them" : "the repair waits"}`;
}

function damage(m) {
  const ranges = m.unrepaired ?? [];
  const notes = ranges.map(unrepaired);
  if (m.unrepaired_count > ranges.length) notes.push(`Lacks ${m.unrepaired_count} ranges in all`);
  if (m.has_damaged_table) notes.push("A table is damaged");
  if (m.has_lost_state) notes.push("No member can give the entries of that table");
  if (m.has_lost_blocks) notes.push("No member can repair its WAL");
  if (m.has_wal_aside) notes.push("Its earlier WAL does not open, and was set aside");
  return notes.map((text) => el("p", { class: "note" }, text));
}

function details(m) {
  return el("details", {}, el("summary", { "aria-label": `Details of member ${m.id}` }, "Details"),
    facts(
      ["Role", m.role],
      ["Leader priority", count(m.leader_priority)],
      ["Kafka's consumers", m.kafka_spread_reads ? "takes a share" : ""],
      ["Replicated up to", count(m.match_seq)],
      ["Applied up to", count(m.applied_seq)],
      ["Checkpoint at", count(m.checkpoint_seq)],
      ["Log size", bytes(m.log_bytes)],
      ["Running scrub", scrubProgress(m)],
      ["Certificate until", m.certificate_expires_s && date(m.certificate_expires_s * 1000)],
      ["Clock", clockOffset(m.clock_offset_ms)],
      ["Version", m.version],
      ["Incarnation", m.incarnation && el("code", {}, m.incarnation)]));
}

function card(m, role, [level, text], ...content) {
  const key = `${m.id} ${m.incarnation ?? m.address}`;
  return el("article", { class: `card member ${level}`, "data-key": key, "data-id": m.id },
    el("div", { class: "row" }, el("h3", {}, `Member ${m.id}`),
      el("span", { class: "condition" }, icon(level), text)),
    el("div", { class: "row identity" }, el("code", { class: "muted" }, m.address),
      el("span", { class: "role", "data-role": role }, role)),
    content);
}

function memberCard(m, status, isStale) {
  return card(m, m.online && m.role === "voter" ? m.state : m.role,
    isStale ? ["unknown", "Unknown"] : condition(m, status),
    replication(m, status),
    facts(["Rack", m.rack], ["Round trip", micros(m.round_trip_us)]),
    disk(m) || facts(["Disk", "unknown"]),
    facts(["Certificate", certificate(m, status.time_ms)], ["Last scrub", lastScrub(m)]),
    m.problem && el("p", { class: "note" }, prose(capitalized(m.problem))),
    damage(m),
    details(m));
}

function waitingCard(m, status) {
  const verb = status.members.some(({ id }) => id === m.id) ? "replace" : "add";
  const hint = verb === "add" ? " For a standby, add --standby." : "";
  return card(m, "empty", ["info", "Waits to join"],
    el("p", { class: "note" }, prose(`To take it in, run 'replog member ${verb} ${m.id}'.${hint}`)));
}

// Without a cluster, `members` is only the configured list, and running peers are in `waiting`.
function configuredCard(m, status) {
  const isWaiting = m.id === status.answered_by || status.waiting.some(({ id }) => id === m.id);
  return isWaiting ? card(m, "empty", ["info", "Waits for a cluster"])
    : card(m, "configured", ["unknown", "Unknown"]);
}

export function showMembers(status, isStale) {
  if (!status.cluster_id) {
    update(byId("members"), status.members.map((m) => configuredCard(m, status)));
    return;
  }
  update(byId("members"),
    status.members.map((m) => memberCard(m, status, isStale)),
    status.waiting.map((m) => waitingCard(m, status)));
}
