// Plots recorded readings. All plots of a page share one time range, which is kept
// in the address: #hours=24 follows the clock, and #from=…&to=… stands still.
/* global uPlot */

const height = 200;
const hour = 3600_000;
const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();
const number = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 21 });
const average = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 6, maximumFractionDigits: 3, roundingPriority: "morePrecision" });
const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
const short = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 4 });
const huge = new Intl.NumberFormat(undefined, { notation: "scientific", maximumSignificantDigits: 3 });
const charts = [...document.querySelectorAll(".chart")].map((box) => ({ box, place: box.querySelector(".canvas"), note: box.querySelector("p") }));
const fields = [...document.querySelectorAll("#chart-from, #chart-to")];
const presets = document.querySelectorAll("[data-hours]");
let range, loading;

function readRange() {
  const q = new URLSearchParams(location.hash.slice(1));
  const [from, to] = [Number(q.get("from")), Number(q.get("to"))];
  if (from >= 0 && from < to && to < 1e14) return { from, to };
  const hours = q.get("hours") > 0 ? Math.min(q.get("hours"), 1e5) : 24;
  return { from: Date.now() - hours * hour, to: Date.now(), hours };
}

function zoom(from, to) {
  if (from < to) location.hash = `from=${Math.max(0, Math.floor(from))}&to=${Math.ceil(to)}`;
}

// tickLabels returns short labels, unless two of them would be the same.
function tickLabels(ticks) {
  const labels = ticks.map((v) => (Math.abs(v) < 1e15 ? short : huge).format(v));
  return new Set(labels).size === labels.length ? labels : ticks.map((v) => number.format(v));
}

function draw(c) {
  const axis = { stroke: () => colour("--dim"), grid: { stroke: () => colour("--line"), width: 1 }, ticks: { show: false }, font: "11px system-ui" };
  const edge = { stroke: "transparent", points: { show: false } };
  c.plot = new uPlot({
    width: c.place.clientWidth, height, legend: { show: false },
    cursor: { y: false, sync: { key: "charts" }, drag: { setScale: false } },
    scales: { x: { range: () => [range.from / 1000, range.to / 1000] } },
    axes: [{ ...axis, size: 36, space: 70 }, { ...axis, size: (_, labels) => 20 + 7 * Math.max(4, ...(labels ?? []).map((l) => l.length)), values: (_, ticks) => tickLabels(ticks) }],
    series: [{}, { stroke: () => colour("--spark"), width: 2, points: { show: (u) => u.data[0].length < 60 } }, edge, edge],
    bands: [{ series: [3, 2], fill: () => colour("--spark") + "40" }],
    hooks: {
      setSelect: [(u) => {
        const { left, width } = u.select;
        if (width > 4) zoom(u.posToVal(left, "x") * 1000, u.posToVal(left + width, "x") * 1000);
        u.setSelect({ width: 0, height: 0 }, false);
      }],
      setCursor: [({ cursor: { idx }, data }) => {
        c.note.textContent = data[0][idx] == null ? c.summary : `${new Date(data[0][idx] * 1000).toLocaleString()}: ${average.format(data[1][idx])}`;
      }],
    },
  }, [[], [], [], []], c.place);
  new ResizeObserver(() => c.plot.setSize({ width: c.place.clientWidth, height })).observe(c.place);
  c.place.addEventListener("dblclick", () => zoom(2 * range.from - range.to, Math.min(Date.now(), 2 * range.to - range.from)));
}

async function load(c, signal) {
  const query = new URLSearchParams({ ...c.box.dataset, zone, from: new Date(range.from).toISOString(), to: new Date(range.to).toISOString() });
  try {
    const { columns, last, digits, unit } = await (await fetch(`/dashboards/data?${query}`, { signal })).json();
    const text = typeof last === "string";
    const latest = text || last == null ? last : `${number.format(digits)} ${unit}`.trim();
    c.box.querySelector("strong").textContent = latest;
    c.summary = text ? "This channel holds text." : "No readings in this period.";
    if (columns[0].length) c.summary = `Lowest ${number.format(Math.min(...columns[2]))}, highest ${number.format(Math.max(...columns[3]))}`;
    c.place.hidden = text && !columns[0].length;
    if (!c.plot && !c.place.hidden) draw(c);
    c.plot?.setData(columns);
  } catch {
    if (signal.aborted) return;
    c.summary = "Could not load this channel. It may have been deleted.";
  }
  c.note.textContent = c.summary;
}

function refresh() {
  range = readRange();
  loading?.abort();
  loading = new AbortController();
  for (const b of presets) b.setAttribute("aria-pressed", Number(b.dataset.hours) === range.hours);
  fields.forEach((f, i) => {
    const t = new Date(i ? range.to : range.from);
    if (f !== document.activeElement) f.value = new Date(t - t.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
  });
  for (const c of charts) load(c, loading.signal);
}

for (const b of presets) b.addEventListener("click", () => (location.hash = `hours=${b.dataset.hours}`));
for (const f of fields) f.addEventListener("change", () => zoom(...fields.map((x) => new Date(x.value).getTime())));
addEventListener("hashchange", refresh);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", refresh);
setInterval(() => range.hours && !document.hidden && refresh(), 10_000);
refresh();
