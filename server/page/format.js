// Formats numbers for people. An unknown value (null) gives an empty string.

const known = (format) => (value) => (value === null || value === undefined ? "" : format(value));
const rounded = (value) => Number(value.toFixed(value < 100 ? 1 : 0));

const scaled = (step, units) => known((value) => {
  let i = 0;
  for (; value >= step && i < units.length - 1; i++) value /= step;
  return `${rounded(value)}${units[i]}`;
});

export const count = known((value) => value.toLocaleString("en-US"));
export const shortCount = scaled(1000, ["", "k", "M", "G"]);
export const bytes = scaled(1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB"]);
export const micros = scaled(1000, [" µs", " ms", " s"]);
export const clock = known((ms) => new Date(ms).toLocaleTimeString("en-GB"));
export const date = known((ms) =>
  new Date(ms).toLocaleDateString("en-GB", { dateStyle: "medium" }));

export const duration = known((ms) => {
  const units = [[86400e3, "days"], [3600e3, "h"], [60e3, "min"]];
  const [unitMs, name] = units.find(([size]) => ms >= 2 * size) ?? [1000, "s"];
  return `${Math.max(0, Math.floor(ms / unitMs))} ${name}`;
});

// Settings are never rounded: these use the largest unit that divides the value.
const exact = (units) => known((value) => {
  const [size, name] = units.find(([unit]) => value >= unit && value % unit === 0) ?? units.at(-1);
  return `${count(value / size)} ${value === size ? name.replace("days", "day") : name}`;
});
export const exactDuration =
  exact([[86400e3, "days"], [3600e3, "h"], [60e3, "min"], [1000, "s"], [1, "ms"]]);
export const exactBytes =
  exact([[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [1024, "KiB"], [1, "B"]]);

export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);
