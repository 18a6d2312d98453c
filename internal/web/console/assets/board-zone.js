// Times in the zone of a dashboard: its own, or else the browser's. A local time is the UTC time with the same digits.

const oneMinute = 60_000;
const oneDay = 1440 * oneMinute;
const oneMonth = 30 * oneDay;

const named = new Intl.DateTimeFormat().resolvedOptions().timeZone;
export const browserZone = named && named !== "Etc/Unknown" ? named : "UTC";

const formats = new Map(); // by zone

// offsetAt returns how far the zone is ahead of UTC.
function offsetAt(ms) {
  const timeZone = document.querySelector("#board[data-own-zone]")?.dataset.timeZone ?? browserZone;
  let name = timeZone;
  if (!/^[+-]/.test(timeZone)) {
    if (!formats.has(timeZone)) formats.set(timeZone, new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" }));
    name = formats.get(timeZone).format(ms);
  }
  const [, sign, hours, minutes] = /([+-])(\d\d):(\d\d)/.exec(name) ?? ["", "+", 0, 0];
  return (sign === "-" ? -1 : 1) * (60 * hours + Number(minutes)) * oneMinute;
}

const toLocal = (ms) => new Date(ms + offsetAt(ms));
export const fromLocal = (local) => local - offsetAt(local - offsetAt(local));

const dayAndMonth = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", timeZone: "UTC" });
const monthAndYear = new Intl.DateTimeFormat("en-GB", { month: "short", year: "numeric", timeZone: "UTC" });

export const day = (ms) => toLocal(ms).toISOString().slice(0, 10);
export const clock = (ms) => toLocal(ms).toISOString().slice(11, 19);
export const minute = (ms) => clock(ms).slice(0, 5);
export const date = (ms) => dayAndMonth.format(toLocal(ms));

const steps = [
  10, 100, 500, 1000, 5000, 10_000, 30_000,
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((n) => n * oneMinute),
  ...[1, 2, 7, 14].map((n) => n * oneDay),
  ...[1, 2, 3, 6, 12, 60].map((n) => n * oneMonth),
];
const firstMonday = 4 * oneDay;

// ticks returns round times within a period, far enough apart for their labels on an axis of some pixels.
export function ticks({ from, to }, width) {
  const step = steps.find((s) => (s / (to - from)) * width >= 64) ?? steps.at(-1);
  const start = toLocal(from);
  const localAt = step >= oneMonth
    ? (n) => Date.UTC(start.getUTCFullYear(), (n * step) / oneMonth)
    : (n) => (Math.floor((start - firstMonday) / step) + n) * step + firstMonday;
  // Steps of up to an hour go on through a change of the clocks.
  const tickAt = step <= 60 * oneMinute ? (n) => localAt(n) - (start - from) : (n) => fromLocal(localAt(n));
  const all = [];
  for (let n = 0; tickAt(n) <= to; n++) {
    if (tickAt(n) >= from) all.push(tickAt(n));
  }
  return { all, step };
}

// tickLabel writes a time on an axis whose ticks are step milliseconds apart. Midnight is its date.
export function tickLabel(ms, step) {
  if (step >= 12 * oneMonth) return day(ms).slice(0, 4);
  if (step >= oneMonth) return monthAndYear.format(toLocal(ms));
  if (step < 1000) return toLocal(ms).toISOString().slice(16, 23);
  if (step < oneMinute) return clock(ms);
  return step >= oneDay || minute(ms) === "00:00" ? date(ms) : minute(ms);
}
