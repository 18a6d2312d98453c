// Draws the time series of a dashboard from the data in their markup.
/* global uPlot */
import { fullTime, hideTip, periodOf, showPeriod, showTip } from "./board-period.js";
import { tickLabel, ticks } from "./board-zone.js";

const palette = 10;
const expandGaps = 2; // for uPlot.join: a gap also covers the times at which only other lines have points
const plots = new Map(); // .plot-area → its plot

const exact = new Intl.NumberFormat("en", { maximumSignificantDigits: 15 });
const usual = new Intl.NumberFormat("en", { maximumSignificantDigits: 5, maximumFractionDigits: 0, roundingPriority: "morePrecision" });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 4 });
const huge = new Intl.NumberFormat("en", { notation: "scientific", maximumSignificantDigits: 3 });

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const withUnit = (text, unit) => `${text} ${unit}`.trim();

export function valueText({ decimals, unit }, v) {
  const format = decimals == null ? usual : new Intl.NumberFormat("en", { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
  return withUnit(format.format(v), unit);
}

const prefixes = ["m", "", "k", "M", "G", "T", "P"];
const takesPrefix = /^([mkMGT]?)(Wh?|VAh?|varh?|J|V|Ah?|Hz|Pa|B|B\/s|bit\/s)$/;

// inLargerUnit returns values with the prefix of their unit that keeps them below 10,000, such as MWh for kWh.
function inLargerUnit(values, unit) {
  const [, prefix, base] = takesPrefix.exec(unit) ?? [];
  const next = prefixes[prefixes.indexOf(prefix) + 1];
  if (!base || values.every((v) => Math.abs(v) < 10_000)) return { values, unit };
  return inLargerUnit(values.map((v) => v / 1000), next + base);
}

// valueLabels returns short labels, unless two of them would be the same. Only a number without a unit gets a K or M.
export function valueLabels(ownValues, ownUnit) {
  const { values, unit } = inLargerUnit(ownValues, ownUnit);
  const largest = Math.max(...values.map(Math.abs));
  let format = exact;
  if (largest >= (unit ? 1e9 : 1e15)) format = huge;
  else if (largest >= 10_000 && !unit) format = short;
  let labels = values.map((v) => (v === 0 ? "0" : format.format(v)));
  if (new Set(labels).size < labels.length) labels = values.map((v) => exact.format(v));
  return labels.map((label) => withUnit(label, unit));
}

// columnsOf returns the columns of a line, with its latest reading if that is newer than the rest.
function columnsOf(line, key, period) {
  const columns = [line.times, line.values, line.lowest, line.highest].slice(0, line.banded ? 4 : 2).map((column) => [...(column ?? [])]);
  const [time, value] = [Number(key?.dataset.time), key?.dataset.value];
  const last = columns[0].at(-1) ?? period.from - 1;
  if (!line.live || !value || time <= last || time > period.to) return columns;
  const add = (at, v) => columns.forEach((column, i) => column.push(i === 0 ? at : v));
  if (columns[0].length > 1 && time - last > line.maxGap) add(last + 1, null);
  add(time, Number(value));
  return columns;
}

// lonePoints returns the points that no line reaches, or all if there are few.
function lonePoints(u, series) {
  const values = u.data[series];
  const known = [...values.keys()].filter((i) => values[i] !== undefined);
  const isValue = (k) => values[known[k]] != null;
  return known.filter((_, k) => isValue(k) && (known.length <= 20 || (!isValue(k - 1) && !isValue(k + 1))));
}

function drawThresholds(u, { thresholds }, scale) {
  const { ctx, bbox } = u;
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([5 * devicePixelRatio, 4 * devicePixelRatio]);
  for (const { above, below, level } of thresholds ?? []) {
    for (const limit of [above, below].filter((v) => v != null)) {
      const y = Math.round(u.valToPos(limit, scale, true));
      if (!(y >= bbox.top && y <= bbox.top + bbox.height)) continue;
      ctx.strokeStyle = colour(`--${level}-fill`);
      ctx.beginPath();
      ctx.moveTo(bbox.left, y);
      ctx.lineTo(bbox.left + bbox.width, y);
      ctx.stroke();
    }
  }
  ctx.restore();
}

// nearest returns the index of the value of a series that is closest to an index, or -1 in a gap.
function nearest(values, at) {
  for (let distance = 0; distance < values.length; distance++) {
    for (const i of [at - distance, at + distance]) {
      if (values[i] !== undefined) return values[i] === null ? -1 : i;
    }
  }
  return -1;
}

function showValues(plot) {
  const { u, data } = plot;
  const { idx, left, top } = u.cursor;
  if (!u.over.matches(":hover")) return;
  if (idx == null) return hideTip();
  const rows = data.lines.flatMap((line, i) => {
    const at = nearest(u.data[line.series], idx);
    if (at < 0 || plot.hidden.has(i) || Math.abs(u.data[0][at] - u.data[0][idx]) > line.maxGap) return [];
    const covered = line.covered?.[u.data[0][at]];
    const part = covered === undefined ? "" : ` (covers ${covered}%)`;
    return [{ colour: i % palette, name: line.name, value: valueText(line, u.data[line.series][at]) + part }];
  });
  const box = u.over.getBoundingClientRect();
  showTip(box.left + left, box.top + top, fullTime(u.data[0][idx]), rows);
}

// valueTicks returns the multiples of a step on an axis or, if it is too low for two of them, its ends.
function valueTicks(_plot, _axis, min, max, step) {
  const first = Math.ceil(min / step - 1e-9);
  const count = Math.floor(max / step + 1e-9) - first + 1;
  return count < 2 ? [min, max] : Array.from({ length: count }, (_, i) => (first + i) * step);
}

// scalesOf gives each unit a scale. The first two have an axis, and the panel's own has its ends and thresholds.
function scalesOf(plot) {
  const units = [...new Set(plot.data.lines.map((line) => line.unit))];
  const style = { stroke: () => colour("--dim"), ticks: { show: false }, font: "11px Inter, system-ui", gap: 4 };
  const grid = { stroke: () => colour("--line"), width: 1 };
  const scales = { x: { range: () => [plot.period.from, plot.period.to] } };
  const times = (u) => ticks(plot.period, u.width - 80);
  const timeLabels = (u, all) => {
    const { step } = times(u);
    return all.map((t) => tickLabel(t, step));
  };
  const axes = [{ ...style, grid: { show: false }, size: 24, splits: (u) => times(u).all, values: timeLabels }];
  units.forEach((unit, i) => {
    const { min, max, thresholds } = unit === plot.data.unit ? plot.data : {};
    const limits = (thresholds ?? []).flatMap((t) => [t.above, t.below]).filter((v) => v != null);
    const range = (_, low, high) => {
      const padded = uPlot.rangeNum(Math.min(low ?? 0, ...limits), Math.max(high ?? 1, ...limits), 0.1, true);
      return [min ?? padded[0], max ?? padded[1]];
    };
    scales[`unit ${unit}`] = { range };
    const size = (_, labels) => 14 + 6.2 * Math.max(2, ...(labels ?? []).map((label) => label.length));
    const labels = { space: 32, size, splits: valueTicks, values: (_, t) => valueLabels(t, unit) };
    if (i < 2) axes.push({ ...style, ...labels, scale: `unit ${unit}`, side: i ? 1 : 3, grid: i ? { show: false } : grid });
  });
  return { scales, axes };
}

function seriesOf({ lines }) {
  const series = [{}];
  const bands = [];
  lines.forEach((line, i) => {
    const stroke = () => colour(`--c${i % palette}`);
    const scale = `unit ${line.unit}`;
    const fill = lines.length === 1 ? () => `${stroke()}14` : undefined;
    const fillTo = (u) => u.scales[scale].min;
    const paths = line.stepped ? uPlot.paths.stepped({ align: 1 }) : uPlot.paths.linear();
    series.push({ scale, paths, stroke, fill, fillTo, width: lines.length > 4 ? 1.25 : 1.75, points: { show: false, size: 5, fill: stroke, filter: lonePoints } });
    if (!line.banded) return;
    const edge = { scale, paths, stroke: "transparent", points: { show: false } };
    series.push({ ...edge }, { ...edge });
    bands.push({ series: [line.series + 2, line.series + 1], fill: () => `${stroke()}33` });
  });
  return { series, bands };
}

function create(plot, area) {
  const zoomIn = (u) => {
    const { left, width } = u.select;
    u.setSelect({ width: 0, height: 0 }, false);
    if (width > 4 && u.over.matches(":hover")) showPeriod(u.posToVal(left, "x"), u.posToVal(left + width, "x"));
  };
  plot.u?.destroy();
  plot.u = new uPlot({
    width: area.clientWidth, height: area.clientHeight, ms: 1, padding: [8, 20, 0, 0], legend: { show: false },
    cursor: { y: false, sync: { key: "board" }, drag: { setScale: false }, points: { show: false } },
    ...scalesOf(plot), ...seriesOf(plot.data),
    hooks: {
      setSelect: [zoomIn],
      setCursor: [() => showValues(plot)],
      draw: [(u) => plot.data.unit != null && drawThresholds(u, plot.data, `unit ${plot.data.unit}`)],
    },
  }, plot.columns, area);
  plot.u.over.addEventListener("mouseleave", hideTip);
}

function follow(area) {
  const plot = { hidden: new Set() };
  new ResizeObserver(() => plot.u?.setSize({ width: area.clientWidth, height: area.clientHeight })).observe(area);
  area.addEventListener("dblclick", () => {
    const { from, to } = plot.period;
    showPeriod(from - (to - from), Math.min(Date.now(), to + (to - from)));
  });
  // A click in the legend shows that line alone, and another one all of them again.
  area.nextElementSibling.addEventListener("click", ({ target, currentTarget }) => {
    const chosen = [...currentTarget.children].indexOf(target.closest("li"));
    if (chosen < 0) return;
    const others = [...plot.data.lines.keys()].filter((i) => i !== chosen);
    plot.hidden = new Set(plot.hidden.size > 0 && !plot.hidden.has(chosen) ? [] : others);
    update(plot, area);
  });
  plots.set(area, plot);
  return plot;
}

function update(plot, area) {
  const keys = area.nextElementSibling.querySelectorAll("button");
  plot.period = periodOf(area.closest(".board"));
  plot.data = JSON.parse(area.dataset.plot);
  const { lines, ...options } = plot.data;
  let next = 1;
  for (const line of lines) {
    Object.assign(line, { banded: Boolean(line.lowest), series: next });
    next += line.banded ? 3 : 1;
  }
  const tables = lines.map((line, i) => columnsOf(line, keys[i], plot.period));
  plot.columns = uPlot.join(tables, tables.map((columns) => columns.map(() => expandGaps)));
  const shape = JSON.stringify([options, colour("--c0"), lines.map((line) => [line.name, line.unit, line.banded, line.stepped])]);
  if (shape === plot.shape) {
    plot.u.setData(plot.columns);
  } else {
    Object.assign(plot, { shape, hidden: new Set() });
    create(plot, area);
  }
  lines.forEach((line, i) => {
    const show = !plot.hidden.has(i);
    keys[i]?.setAttribute("aria-pressed", show);
    for (let s = line.series; s < line.series + (line.banded ? 3 : 1); s++) {
      if (plot.u.series[s].show !== show) plot.u.setSeries(s, { show });
    }
  });
}

export function drawPlots(board) {
  for (const [area, plot] of plots) {
    if (area.isConnected) continue;
    plot.u.destroy();
    plots.delete(area);
  }
  for (const area of board.querySelectorAll(".plot-area")) update(plots.get(area) ?? follow(area), area);
}

// A canvas does not redraw its text when the typeface arrives.
document.fonts.ready.then(() => plots.forEach((plot) => plot.u.redraw(false)));
