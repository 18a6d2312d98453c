// Plots the numbers that one device sends, as far as they came while its page is open.
// live.js tells of each value; where this script is missing, its small lines stay.
/* global uPlot */

const keep = 300; // values of a field
const height = 110;
const plots = new Map(); // element of a field → its plot

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const short = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 4 });
const clock = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });

function draw(p) {
  p.drawn?.destroy();
  const axis = { stroke: colour("--dim"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "11px system-ui" };
  p.drawn = new uPlot({
    width: p.place.clientWidth, height, legend: { show: false }, cursor: { y: false, points: { size: 6 } },
    axes: [{ ...axis, size: 20, space: 70, values: (_, all) => all.map((s) => clock.format(s * 1000)) },
      { ...axis, size: 40, space: 24, values: (_, all) => all.map((v) => short.format(v)) }],
    series: [{}, { stroke: colour("--spark"), fill: colour("--tint"), width: 2, points: { show: false } }],
    hooks: { setCursor: [(u) => {
      const at = u.cursor.idx;
      p.place.title = at == null ? "" : `${clock.format(p.data[0][at] * 1000)}: ${p.data[1][at]}`;
    }] },
  }, p.data, p.place);
}

document.addEventListener("value", ({ detail: { field, value, time } }) => {
  let p = plots.get(field);
  if (!p) {
    p = { place: document.createElement("div"), data: [[], []] };
    p.place.className = "plot";
    p.place.setAttribute("aria-hidden", "true"); // the value beside it is text
    plots.set(field, p);
  }
  const [times, values] = p.data;
  if (times.length && time / 1000 <= times.at(-1)) return; // a device may send what is older
  times.push(time / 1000);
  values.push(value);
  if (times.length > keep) {
    times.shift();
    values.shift();
  }
  if (times.length < 2) return;
  if (p.drawn) return p.drawn.setData(p.data);
  field.querySelector(".spark").replaceWith(p.place);
  draw(p);
});

const redraw = () => plots.forEach((p) => p.drawn && draw(p));
addEventListener("resize", redraw);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
