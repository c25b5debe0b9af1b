// Computes rates and latencies from two answers of status.json. A value is null, which is a gap in
// its chart, if the counters cannot be compared: after a restart, an election or a long pause.

const MIN_INTERVAL_S = 0.2;
const MAX_INTERVAL_S = 90; // browsers run the timers of a hidden tab once a minute

const increase = (before, now) =>
  (Number.isFinite(before) && Number.isFinite(now) && now >= before ? now - before : null);

// Returns the quantile `q` of the observations between two readings of a histogram.
function quantile(q, bounds, before, now) {
  const counts = (now ?? []).map((n, i) => increase(before?.[i], n));
  let rank = q * counts.reduce((sum, n) => sum + n, 0);
  if (!rank || counts.includes(null)) return null;
  let i = 0;
  for (; rank > counts[i]; i++) rank -= counts[i];
  const lower = bounds[i - 1] ?? 0;
  return lower + ((bounds[i] ?? lower) - lower) * rank / counts[i];
}

const leaderOf = (status) => status.members.find((m) => m.id === status.leader && m.online);

// Returns the values of the leader for each chart, or {} if there are none. `before` may be null.
export function measure(before, now) {
  if (!before || before.cluster_id !== now.cluster_id || before.term !== now.term) return {};
  const seconds = (now.time_ms - before.time_ms) / 1000;
  const [old, leader] = [before, now].map(leaderOf);
  if (!old || !leader || seconds < MIN_INTERVAL_S || seconds > MAX_INTERVAL_S) return {};

  const rate = (amount) => [amount === null ? null : amount / seconds];
  const latency = (name) =>
    [0.5, 0.99].map((q) => quantile(q, now.latency_bounds_us, old[name], leader[name]));
  return {
    records: rate(increase(before.commit_seq, now.commit_seq)),
    bytes: rate(increase(old.appended_bytes, leader.appended_bytes)),
    append: latency("append_buckets"),
    sync: latency("sync_buckets"),
  };
}
