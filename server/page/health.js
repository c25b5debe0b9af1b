// The banner, the title and the favicon.
import { byId, el, prose, update } from "./dom.js";
import { capitalized, clock, duration } from "./format.js";
import { icon, iconUrl } from "./icons.js";

function show({ state, level, sentence, advice }) {
  const banner = byId("health");
  const [, headline, rest] = sentence.match(/^([^:]*:?)(.*)$/s);
  update(banner, icon(level), el("div", {},
    el("h1", {}, el("strong", {}, headline), rest),
    advice && el("p", {}, prose(capitalized(advice)))));
  document.title = `${sentence} · replog`;

  // Screen readers announce a new state, but not every changing number.
  if (document.body.dataset.state === state && banner.classList.contains(level)) return;
  document.body.dataset.state = state;
  banner.className = `banner ${level}`;
  byId("favicon").href = iconUrl(level);
  update(byId("announcement"), sentence);
}

export function showHealth(status) {
  show(status.health);
  update(byId("source"),
    status.cluster_id && el("span", {}, "cluster ", el("code", {}, status.cluster_id)),
    status.feature_level && el("span", {}, `feature level ${status.feature_level}`),
    el("span", {}, `live from member ${status.answered_by} · ${clock(status.time_ms)}`));
}

// Reports a failed request. `last` is the last status that arrived, `ageMs` ago, or null.
export function showNoAnswer(reason, last, ageMs) {
  const member = last ? `member ${last.answered_by}` : "this member";
  show({
    state: "no_answer",
    level: "critical",
    sentence: `No answer from ${member}: the state of the cluster is unknown`,
    advice: `${reason}. ${last ? `Everything below is ${duration(ageMs)} old. ` : ""}` +
      "This page keeps trying. Meanwhile open another member, or run 'replog status'.",
  });
  update(byId("source"), last && el("span", {}, `last answer at ${clock(last.time_ms)}`));
}
