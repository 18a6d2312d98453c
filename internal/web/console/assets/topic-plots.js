// Plots of the numbers that somebody has picked on the topics page.
/* global uPlot */
import { numberAt } from "./payload.js";

export const maxPlots = 6;
const maxPoints = 2000; // of one plot
const height = 150;

const list = document.getElementById("plots");
const template = document.getElementById("plot").content.firstElementChild;
const plots = new Map(); // key → plot
const exact = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 15 });
const short = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 4 });
const clock = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });

const keyOf = (level, path) => JSON.stringify([level.topic, ...path]);
const colour = (name) => getComputedStyle(list).getPropertyValue(name).trim();

export const isPlotted = (level, path) => plots.has(keyOf(level, path));
export const isFull = () => plots.size === maxPlots;

function append(plot, message) {
  const value = message.bytes.length === message.size ? numberAt(message.bytes, plot.path) : undefined;
  if (value === undefined) return;
  const [times, values] = plot.data;
  times.push(Math.max(message.time / 1000, times.at(-1) ?? 0)); // the computer's clock may be set back
  values.push(value);
  if (times.length > maxPoints) {
    times.shift();
    values.shift();
  }
  plot.stale = true;
}

// showValue shows the value under the pointer, or else the latest.
function showValue(plot, index) {
  const [times, values] = plot.data;
  const text = index == null ? exact.format(values.at(-1)) : `${clock.format(times[index] * 1000)}  ${exact.format(values[index])}`;
  plot.element.querySelector(".value").textContent = values.length > 0 ? text : "";
}

function build(plot) {
  plot.chart?.destroy();
  const place = plot.element.querySelector(".canvas");
  const axis = { stroke: colour("--dim"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "11px Inter, system-ui" };
  plot.chart = new uPlot({
    width: place.clientWidth, height, legend: { show: false }, cursor: { y: false, drag: { x: false } }, padding: [8, 24, 0, 0],
    scales: { x: { range: (_, from, to) => [Math.min(from, to - 30), to] } },
    axes: [
      { ...axis, size: 24, space: 80, incrs: [5, 10, 30, 60, 300, 900, 3600, 21_600, 86_400], values: (_, all) => all.map((s) => clock.format(s * 1000)) },
      { ...axis, size: 48, space: 28, values: (_, all) => all.map((v) => short.format(v)) },
    ],
    series: [{}, { stroke: colour("--accent"), width: 2, points: { size: 5, fill: colour("--accent") } }],
    hooks: { setCursor: [(chart) => showValue(plot, chart.cursor.idx)] },
  }, plot.data, place);
  showValue(plot);
}

// toggle starts or ends the plot of the number at path in the messages of a topic.
export function toggle(level, path) {
  const key = keyOf(level, path);
  const old = plots.get(key);
  if (old) {
    old.chart.destroy();
    old.element.remove();
    plots.delete(key);
    return;
  }
  if (isFull()) return;
  const plot = { level, path, data: [[], []], element: template.cloneNode(true) };
  const title = path.join(" › ") || level.name;
  plot.element.querySelector("strong").textContent = title;
  plot.element.querySelector("code").textContent = level.topic;
  const remove = plot.element.querySelector("button");
  remove.ariaLabel = `Remove the plot of ${title}`;
  remove.addEventListener("click", () => {
    toggle(level, path);
    document.getElementById("tree").focus();
  });
  for (const message of [...level.history ?? [], level.last]) append(plot, message);
  plots.set(key, plot);
  list.append(plot.element);
  build(plot);
  plot.element.scrollIntoView({ block: "nearest" });
}

// record adds a topic's latest message to its plots.
export function record(level, message) {
  for (const plot of plots.values()) {
    if (plot.level === level) append(plot, message);
  }
}

export function draw() {
  for (const plot of plots.values()) {
    if (!plot.stale) continue;
    plot.stale = false;
    plot.chart.setData(plot.data);
    showValue(plot, plot.chart.cursor.idx);
  }
}

const rebuild = () => plots.forEach(build);
addEventListener("resize", rebuild);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", rebuild);
