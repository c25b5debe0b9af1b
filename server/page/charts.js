// Small live charts, drawn by uPlot. Those of the activity begin when the page is opened.
import { byId, el, update } from "./dom.js";
import { bytes, clock, count, duration, micros, shortCount } from "./format.js";

const MAX_SAMPLES = 900;
const MIN_SPAN_S = 10;
const HEIGHT_PX = 104;
const charts = [
  { name: "records", title: "Records committed", format: shortCount, base: 10 },
  { name: "bytes", title: "Data appended", format: bytes, base: 2 },
  { name: "append", title: "Append latency", format: micros, base: 10, isLatency: true },
  { name: "sync", title: "Leader’s disk sync", format: micros, base: 10, isLatency: true },
];
const samples = [];

// Returns a function, so that each redraw uses the current colour scheme.
const colour = (name) => () => getComputedStyle(document.body).getPropertyValue(name);

// Returns a round number that is at least `value`.
function ceiling(value, base) {
  const power = base ** Math.floor(Math.log(value) / Math.log(base));
  return power * [1, 2, 4, 6, 10].find((factor) => factor * power >= value);
}

// Shows the values under the pointer, or else the newest.
function showReading(chart, index) {
  const sample = samples[index] ?? samples.at(-1);
  const [value = null, p99] = sample[chart.name] ?? [];
  let unit = chart.isLatency ? "median" : "per second";
  if (value === null) unit = sample.records?.[0] === 0 ? "idle" : "no data";
  update(chart.caption,
    el("h3", { class: "muted" }, samples[index] ? `At ${clock(sample.timeS * 1000)}` : chart.title),
    el("p", {}, el("strong", {}, chart.format(value) || "–"), ` ${unit}`),
    p99 && el("p", { class: "p99" }, `p99 ${chart.format(p99)}`));
}

// Returns the indexes of values between two gaps, which a line cannot show.
const isolated = (plot, series) => plot.data[series].flatMap((value, i, all) =>
  (value !== null && (all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : []));

function plotOptions(chart) {
  const axis = { stroke: colour("--muted"), font: "11px sans-serif", ticks: { show: false } };
  const line = { width: 1.5, points: { show: false, filter: isolated, size: 4 } };
  return {
    width: chart.area.clientWidth || 200, // it may be hidden
    height: HEIGHT_PX,
    padding: [8, 12, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "activity" } },
    hooks: { setCursor: [(plot) => showReading(chart, plot.cursor.idx)] },
    scales: {
      x: { time: false },
      y: { range: (_plot, _min, max) => [0, ceiling(Math.max(max * 1.05, 2), chart.base)] },
    },
    axes: [
      { ...axis, size: 22, gap: 8, grid: { show: false }, splits: (_plot, _axis, min) => [min, 0],
        values: (_plot, [min]) => [`${duration(-min * 1000)} ago`, "now"] },
      { ...axis, size: 50, grid: { stroke: colour("--line"), width: 1 },
        splits: (_plot, _axis, _min, max) => [0, max / 2, max],
        values: (_plot, splits) => splits.map((value) =>
          (value ? (chart.hasValues ? chart.format(value) : "") : "0")) },
    ],
    series: [{},
      { ...line, stroke: colour("--accent"), fill: colour("--accent-area") },
      { ...line, stroke: colour("--second"), dash: [4, 3] }],
  };
}

function create(chart, parent = "charts", options = plotOptions) {
  chart.caption = el("figcaption", {});
  chart.area = el("div", { class: "plot", "aria-hidden": true });
  byId(parent).append(el("figure", { class: "card", id: chart.name }, chart.caption, chart.area));
  chart.plot = new uPlot(options(chart), [[], [], []], chart.area);
  new ResizeObserver(() => chart.area.clientWidth
    && chart.plot.setSize({ width: chart.area.clientWidth, height: chart.plot.height }))
    .observe(chart.area);
}

// Appends a result of measure() to the history.
export function addSample(values) {
  const timeS = Date.now() / 1000;
  if (timeS <= samples.at(-1)?.timeS) samples.length = 0; // the clock was set back
  samples.push({ timeS, ...values });
  if (samples.length > MAX_SAMPLES) samples.shift();
}

export function showCharts(spanS) {
  const times = samples.map(({ timeS }) => timeS - samples.at(-1).timeS);
  const min = Math.max(-spanS, Math.min(times[1] ?? 0, -MIN_SPAN_S));
  for (const chart of charts) {
    const series = [0, 1].map((i) => samples.map((sample) => sample[chart.name]?.[i] ?? null));
    chart.hasValues = series[0].some((value, i) => value && times[i] >= min);
    if (!chart.plot) create(chart);
    chart.plot.setData([times, ...series], false);
    chart.plot.setScale("x", { min, max: 0 });
    showReading(chart, chart.plot.cursor.idx);
  }
}

const lag = { name: "lag", format: shortCount, base: 10, hasValues: true };

function showLagReading() {
  const pointed = lag.points[lag.plot.cursor.idx];
  const [[firstMs, first], [lastMs, last]] = [lag.points[0], lag.points.at(-1)];
  const change = `${last > first ? "up" : "down"} ${count(Math.abs(last - first))}`;
  update(lag.caption,
    el("h3", { class: "muted" }, pointed ? `At ${clock(pointed[0])}` : lag.title),
    el("p", {}, el("strong", {}, count(pointed?.[1] ?? last)), " records"),
    last !== first && el("p", {}, `${change} in ${duration(lastMs - firstMs)}`));
}

const lagOptions = () => ({
  ...plotOptions(lag),
  height: 180,
  cursor: { y: false, drag: { x: false } },
  hooks: { setCursor: [showLagReading] },
});

// Draws the lag in the details of a row. Each point has a time in ms, and a lag.
export function showLag(title, points) {
  const times = points.map(([ms]) => (ms - points.at(-1)[0]) / 1000);
  Object.assign(lag, { title, points });
  if (!lag.plot) create(lag, "summary", lagOptions);
  lag.plot.setData([times, points.map(([, value]) => value), times.map(() => null)], false);
  lag.plot.setScale("x", { min: Math.min(times[0], -MIN_SPAN_S), max: 0 });
  showLagReading();
}

matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => lag.plot?.redraw());
