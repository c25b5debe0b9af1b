// Each level has a shape of its own, so that nothing depends on colour alone.
import { fill } from "./dom.js";

const CIRCLE = "M12 1a11 11 0 1 0 0 22a11 11 0 1 0 0-22";
const TRIANGLE = "M10.3 2.5a2 2 0 0 1 3.4 0l9.6 16.5a2 2 0 0 1-1.7 3H2.4a2 2 0 0 1-1.7-3z";
const OCTAGON = "M7.5 1h9L23 7.5v9L16.5 23h-9L1 16.5v-9z";
const ICONS = {
  ok: ["#1f8a54", CIRCLE, "M7 12.5l3.5 3.5L17 9"],
  info: ["#2f6fde", CIRCLE, "M12 11.5V17M12 7v.1"],
  warning: ["#c77700", TRIANGLE, "M12 8.5V14M12 18v.1"],
  critical: ["#d5352f", OCTAGON, "M8 8l8 8M16 8l-8 8"],
  unknown: ["#6b7480", CIRCLE, "M9 9.5a3 3 0 1 1 4.5 2.6Q12 13 12 14M12 17.8v.1"],
};

const svg = (tag, ...content) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), ...content);

export function icon(level) {
  const [colour, shape, sign] = ICONS[level];
  const pen = { "stroke-width": 2.3, "stroke-linecap": "round", "stroke-linejoin": "round" };
  return svg("svg", { class: "icon", viewBox: "0 0 24 24", role: "img", "aria-label": level },
    svg("path", { d: shape, fill: colour }),
    svg("path", { d: sign, fill: "none", stroke: "#fff", ...pen }));
}

// Returns a data URL, because the favicon must also change while the member does not answer.
export function iconUrl(level) {
  const text = new XMLSerializer().serializeToString(icon(level));
  return `data:image/svg+xml,${encodeURIComponent(text)}`;
}
