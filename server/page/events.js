// Recent log lines of all members, as sentences. Each opens to the line itself.
import { byId, el, update } from "./dom.js";
import { capitalized, clock, date, duration } from "./format.js";
import { icon } from "./icons.js";

const MAX_NOTABLE = 8;
const LEVELS = { warn: "warning", error: "critical" };

// Each sentence follows "Member N". {name} is a field of the log line.
const NOTABLE = {
  became_leader: "became the leader",
  certificate_expired: "has an expired certificate",
  certificate_expires: "has a certificate that expires in {days_left} days",
  certificates_reloaded: "loaded a new certificate",
  cluster_joined: "joined the cluster",
  consumer_given_up: "stopped keeping the log for consumer {consumer}",
  dead_letter_too_large: "could not move job {seq} to its dead-letter log",
  disk_full: "could not write its log: the disk is full",
  disk_slow: "waited {write_ms} ms for its disk",
  disk_space_low: "has only {free_mib} MiB of disk space left",
  disk_space_recovered: "has enough disk space again",
  disk_space_shrinks: "will run out of disk space in about {minutes_left} min",
  gap_filled: "filled a gap in its history, up to seq {last_seq}",
  history_kept: "kept {mib} MiB of history from its damaged store",
  history_not_kept: "could not keep its history, and copies all of it",
  job_parked: "parked a job of consumer {consumer}",
  jobs_unreadable: "could not read the jobs of consumer {consumer}",
  leader_found: "has a leader again: member {leader}",
  leader_missing: "has had no leader for {for_s} s",
  leadership_transferred: "asked member {to} to lead",
  logs_diverged: "has committed records that member {peer} lacks",
  majority_lost: "cannot reach a majority (silent: {silent})",
  member_away: "reports that member {peer} is away",
  archive_base_written: "wrote a base to the archive, as of seq {seq}",
  archive_damaged: "found damage in the archive",
  archive_failed: "cannot use the archive",
  archive_gap: "has a gap in its backup, which begins again",
  archive_hold_ended: "no longer keeps the WAL for the backup in the archive",
  archive_incomplete: "could not upload its last records to the archive",
  archive_keeps_dropped_records: "cannot erase dropped records from the archive yet",
  archive_resumed: "can use the archive again",
  member_back: "reports that member {peer} is back after {after_s} s",
  member_released: "stopped keeping the log for member {peer}",
  members_changed: "changed the list of members to {members}",
  read_found_damage: "found damage in its log",
  records_lost: "lacks records up to seq {last_seq} that no member has",
  records_not_repaired: "could not repair records up to seq {last_seq} yet",
  refused_by_peer: "was refused by member {peer}",
  run_repaired: "repaired its history up to seq {last_seq}",
  scrub_found_damage: "found damage in its log or its store",
  segment_repaired: "repaired its log from seq {first_seq} to {last_seq}",
  serving: "started",
  settings_need_restart: "needs a restart to apply {settings}",
  settings_reloaded: "reloaded its settings",
  standby_promised: "left its cluster for a promotion by member {founder}",
  standbys_promoted: "made a new cluster of the standbys",
  state_not_repaired: "could not read a whole state from the others yet",
  stopping: "is stopping",
  store_caught_up: "has a store that has caught up with its log",
  store_disk_full: "could not write its store: the disk is full",
  store_filled: "finished copying the store",
  store_filling: "began to copy the store",
  store_lagging: "has a store that is far behind its log",
  timers_failed: "could not read its timers",
};
const ROUTINE = {
  address_reached: "reached {address}",
  address_unreachable: "cannot reach {address}",
  became_candidate: "campaigns to become the leader",
  became_follower: "follows member {leader}",
  cluster_bootstrapped: "took part in creating the cluster",
  feature_level_raised: "enabled feature level {feature_level}",
  kafka_port_closed: "closed its Kafka port",
  kafka_port_opened: "opened its Kafka port",
  log_opened: "opened its log",
  log_trimmed: "dropped the records before seq {first_seq}",
  lost_leader: "has no leader",
  peer_connected: "connected to member {peer}",
  peer_disconnected: "lost its connection to member {peer}",
  peer_unreachable: "cannot reach member {peer}",
  store_opened: "opened its store",
};

function parseFields(text) {
  return Object.fromEntries([...text.matchAll(/(\w+)=(?:"((?:[^"\\]|\\.)*)"?|(\S*))/g)]
    .map(([, name, quoted, plain]) => [name, quoted?.replace(/\\(["\\])/g, "$1") ?? plain]));
}

function roleChange({ role, leader }) {
  if (role === "leader" || role === "candidate") return `became_${role}`;
  return leader === "0" ? "lost_leader" : "became_follower";
}

// Adds `sentence` and `isNotable` to an event. Those without a template appear under their name.
function describe(event, { members, events }) {
  const fields = { consumer: "(name hidden)", ...parseFields(event.fields) };
  const name = event.event === "role_changed" ? roleChange(fields) : event.event;
  const words = (NOTABLE[name] ?? ROUTINE[name])?.replace(/{(\w+)}/g, (_, f) => fields[f] ?? "?");
  const sentence = words ? `Member ${event.member} ${words}`
    : `${capitalized(name.replaceAll("_", " "))} on member ${event.member}`;
  // Every start has connection errors. They matter only while the peer is absent.
  const isPeerAway = members.some((m) => String(m.id) === fields.peer && !m.online);
  const isStillClosed = name === "kafka_port_closed" && event === events.find((other) =>
    other.member === event.member && /^kafka_port_(closed|opened)$/.test(other.event));
  const isProblem = event.level in LEVELS && (isPeerAway || isStillClosed || !(name in ROUTINE));
  return { ...event, sentence, isNotable: name in NOTABLE || isProblem };
}

function row(event, nowMs) {
  const line = `${event.event} ${event.fields}`;
  return el("details", { "data-key": `${event.time_ms} ${event.member} ${line}` },
    el("summary", {},
      event.level in LEVELS ? icon(LEVELS[event.level]) : el("i", { class: "icon dot" }),
      el("span", {}, event.sentence),
      el("time", { class: "muted" }, `${duration(nowMs - event.time_ms)} ago`)),
    el("p", { class: "note" }, `${date(event.time_ms)}, ${clock(event.time_ms)}`, el("br", {}),
      el("code", {}, line)));
}

export function showEvents(status, showsAll) {
  let events = status.events.map((event) => describe(event, status));
  if (!showsAll) events = events.filter((event) => event.isNotable).slice(0, MAX_NOTABLE);
  update(byId("events"), events.map((event) => row(event, status.time_ms)),
    !events.length && el("p", { class: "muted" }, "Nothing notable has happened recently."));
}
