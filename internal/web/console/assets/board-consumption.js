// Draws the stacked bars of consumption panels from the data in their markup.
import { hideTip, showTip } from "./board-period.js";
import { valueLabels, valueText } from "./board-plot.js";
import { minute, tickLabel } from "./board-zone.js";

const hour = 3600_000;
const stepLengths = { hour, day: 24 * hour, week: 168 * hour, month: 744 * hour };
const charts = new WeakMap(); // .stacks → what was drawn in it

function shape(tag, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

// roundValues returns at most count steps from 0 to just above the highest value.
function roundValues(highest, count) {
  const power = 10 ** Math.floor(Math.log10(highest / count));
  const step = power * ([1, 2, 2.5, 5].find((n) => n * power * count >= highest) ?? 10);
  return Array.from({ length: Math.ceil(highest / step) + 1 }, (_, i) => i * step);
}

function barShape({ stacks }, bar, x, slot, y) {
  const width = Math.min(slot * 0.78, 72);
  const left = x + (slot - width) / 2;
  const group = shape("g", { class: bar.estimated ? "estimated" : "measured" });
  let below = 0;
  bar.amounts.forEach((amount, i) => {
    if (!amount) return;
    group.append(shape("rect", { "data-colour": stacks[i].colour, x: left, width, y: y(below + amount), height: y(below) - y(below + amount) }));
    below += amount;
  });
  if (bar.total === 0) group.append(shape("rect", { "data-colour": "other", x: left, width, y: y(0) - 1, height: 2 }));
  if (bar.previous != null) group.append(shape("path", { class: "previous", d: `M${left} ${y(bar.previous)}h${width}` }));
  return group;
}

// labelledBars returns the bars that get a label, at least a number of bars apart. Hours are chosen
// by the clock, so that midnight, which has the date, is among them.
function labelledBars({ bars, step }, apart) {
  if (step !== "hour") return bars.filter((_, i) => i % apart === 0);
  const hours = [1, 2, 3, 4, 6, 12].find((n) => n >= apart) ?? 24;
  const round = bars.filter((bar) => Number(minute(bar.start).slice(0, 2)) % hours === 0);
  return round.filter((_, i) => i % Math.ceil(apart / hours) === 0);
}

function draw(area) {
  const { clientWidth: width, clientHeight: height } = area;
  if (height < 40 || width < 100) return;
  const data = JSON.parse(area.dataset.bars);
  const limits = (data.thresholds ?? []).flatMap(({ above, below, level }) => [above, below].filter((v) => v > 0).map((value) => ({ value, level })));
  const highest = Math.max(data.max ?? 0, ...data.bars.flatMap((bar) => [bar.total, bar.previous]), ...limits.map((limit) => limit.value));
  const values = roundValues(highest || 1, Math.max(1, Math.floor(height / 36)));
  const labels = valueLabels(values, data.unit);
  const left = 12 + 6.2 * Math.max(...labels.map((label) => label.length));
  const slot = (width - left - 8) / data.bars.length;
  const y = (v) => 14 + (height - 36) * (1 - v / values.at(-1));
  const across = (v) => `M${left} ${Math.round(y(v)) + 0.5}H${width - 8}`;

  const svg = shape("svg", { width, height });
  values.forEach((v, i) => svg.append(shape("path", { d: across(v) }), shape("text", { class: "amount", x: left - 6, y: y(v) + 4 }, labels[i])));
  const labelled = new Set(labelledBars(data, Math.ceil(58 / slot)));
  data.bars.forEach((bar, i) => {
    const middle = left + (i + 0.5) * slot;
    if (bar.doubtful) svg.append(shape("rect", { class: "doubtful", x: left + i * slot, width: Math.max(slot, 2), y: 0, height: y(0) }));
    if (bar.doubtful && (slot >= 10 || !data.bars[i - 1]?.doubtful)) svg.append(shape("text", { class: "doubt", x: middle, y: 11 }, "?"));
    svg.append(barShape(data, bar, left + i * slot, slot, y));
    if (labelled.has(bar) && middle < width - 24) svg.append(shape("text", { x: middle, y: height - 6 }, tickLabel(bar.start, stepLengths[data.step])));
  });
  for (const { value, level } of limits) svg.append(shape("path", { "data-level": level, d: across(value) }));
  area.replaceChildren(svg);
  charts.set(area, { data, left, slot, text: area.dataset.bars });
}

function showBar({ currentTarget: area, clientX, clientY }) {
  const { data, left, slot } = charts.get(area);
  const box = area.getBoundingClientRect();
  const bar = data?.bars[Math.floor((((clientX - box.left) * area.clientWidth) / box.width - left) / slot)];
  if (!bar) return hideTip();
  const row = (colour, name, v) => ({ colour, name, value: v == null ? "no readings" : valueText(data, v) });
  const rows = data.stacks.map(({ colour, name }, i) => row(colour, name, bar.amounts[i]));
  if (rows.length > 1) rows.push(row("", "Total", bar.total));
  if (bar.previous != null) rows.push(row("previous", "Previous period", bar.previous));
  showTip(clientX, clientY, [bar.name, bar.estimated && "estimated", bar.doubtful && "doubtful"].filter(Boolean).join(", "), rows);
}

export function drawConsumption(board) {
  for (const area of board.querySelectorAll(".consumption .stacks")) {
    if (!charts.has(area)) {
      charts.set(area, {});
      new ResizeObserver(() => draw(area)).observe(area);
      area.addEventListener("mousemove", showBar); // also after a tap
      area.addEventListener("mouseleave", hideTip);
    } else if (charts.get(area).text !== area.dataset.bars) {
      draw(area);
    }
  }
}

addEventListener("scroll", hideTip);
