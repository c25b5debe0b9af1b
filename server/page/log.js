// The extent of the log, who holds back its truncation, and the lags of its consumers.
import { byId, el, facts, prose, update } from "./dom.js";
import { bytes, count, duration, exactBytes, exactDuration } from "./format.js";

function retention({ retain_bytes: size, retain_ms: age, retain_beyond: rule }) {
  const limits = [size && exactBytes(size), age && exactDuration(age)].filter(Boolean);
  return limits.join(rule === "both" ? " and " : " or ") || "until you truncate";
}

function holder(h) {
  const member = h.reader ? `The ${h.reader} at member ${h.id}` : `Member ${h.id}`;
  const name = h.consumer ? `Consumer ${h.consumer}` : member;
  const size = h.held_bytes ? `, about ${bytes(h.held_bytes)} on each member` : "";
  return el("li", { class: "note", "data-key": name },
    el("strong", {}, name), prose(` ${h.reason}.`),
    el("p", { class: "muted" }, `Holds the log from seq ${count(h.checkpoint_seq + 1)}${size}`));
}

// held_by has only those that delay a drop which is due. An absent member delays the next one, too.
function holders({ held_by: present, members, leader, commit_seq: commitSeq, safe_seq: safeSeq }) {
  const absent = members.filter((m) => leader && !m.online && m.state !== "released" && safeSeq < commitSeq
    && !present.some((h) => h.id === m.id && !h.reader));
  return [...present, ...absent.map(({ id }) => (
    { id, checkpoint_seq: safeSeq, reason: "is away, and needs these records when it returns" }))];
}

function truncation(all, hasLeader) {
  if (all.length) return [el("h3", {}, "Truncation is held back"), el("ul", {}, all.map(holder))];
  return el("p", { class: "muted" },
    hasLeader ? "Nothing holds back truncation of the default log." : "Truncation needs a leader.");
}

const SHOWN_CONSUMERS = 8;

function consumers({ consumers: all = [], consumer_count: total }) {
  const shown = all.slice(0, SHOWN_CONSUMERS);
  const rest = total - shown.length;
  return shown.length > 0 && el("div", { class: "truncation", "data-key": "consumers" },
    el("h3", {}, "Consumers"),
    facts(...shown.map((c) => [c.name, c.lag ? `${count(c.lag)} seqs behind` : "up to date"])),
    rest > 0 && el("p", { class: "muted" },
      prose(`${count(rest)} more, none further behind: see 'replog consumer list'.`)));
}

function archive({ archive: a, time_ms: nowMs }) {
  return a && el("div", { class: "truncation", "data-key": "archive" },
    el("h3", {}, "Archive"),
    facts(
      ["Condition", a.condition],
      ["Backup lacks the last", a.first_time_ms && `${(a.lag_ms / 1000).toFixed(1)} s`],
      ["Backup reaches back", a.first_time_ms && duration(Math.max(0, nowMs - a.first_time_ms))],
      ["Records only in the archive", bytes(a.archived_bytes)]));
}

export function showLog(status) {
  const source = status.members.find((m) => m.id === (status.leader || status.answered_by));
  const isShared = status.named_logs?.count || status.carried_bytes;
  const all = holders(status);
  update(byId("held"), all.filter((h) => h.id && !h.reader).map((h) => el("p", { class: "warning" },
    `Member ${h.id} holds back truncation and retention: it ${h.reason}.`)));
  update(byId("log"),
    facts(
      [isShared ? "Size of the WAL" : "Size", bytes(source?.log_bytes)],
      ["Default log in the store", status.carried_bytes && bytes(status.carried_bytes)],
      ["First seq", count(status.first_seq)],
      ["Committed up to", count(status.commit_seq)],
      ["In every checkpoint up to", status.safe_seq && count(status.safe_seq)],
      ["Truncation requested up to", status.drop_upto && count(status.drop_upto)],
      ["Retention", retention(status)],
      ["Election term", count(status.term)]),
    el("div", { class: "truncation" }, truncation(all, status.leader)),
    archive(status),
    consumers(status));
}
