// The numbers and plots of the statistics: what is used now, and what was.
/* global uPlot */

const box = document.getElementById("numbers");
const whole = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 });
const some = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 3 });
const short = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 3 });
const sizes = ["B", "kB", "MB", "GB", "TB"];

function size(v) {
  const i = Math.min(Math.floor(Math.log10(Math.max(v, 1)) / 3), sizes.length - 1);
  return `${some.format(v / 1000 ** i)} ${sizes[i]}`;
}

const show = {
  connections: (v) => whole.format(v),
  received: (v) => (v < 10 ? some.format(v) : whole.format(v)),
  sent: (v) => (v < 10 ? some.format(v) : whole.format(v)),
  most: (v) => (v ? `${some.format(v)} ms` : "–"),
  stored: size,
};

function now(values) {
  for (const element of box.querySelectorAll("[data-now]")) {
    const name = element.dataset.now;
    if (name === "most" && !values.most && element.textContent !== "–") continue; // nothing was kept: the last still says it
    element.textContent = show[name](values[name]);
  }
}

// Each plot is drawn from columns of the answer; the first is the time.
const plots = [
  { name: "connections", columns: ["connections"], value: short },
  { name: "messages", columns: ["received", "sent"], value: short },
  { name: "kept", columns: ["kept_in"], value: short },
  { name: "stored", columns: ["stored"], value: short },
];

// When something was: by the hour, or by the day where a day is little.
const clock = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const date = new Intl.DateTimeFormat(undefined, { day: "numeric", month: "short" });

const colour = (name) => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

function draw(plot, past) {
  const place = box.querySelector(`[data-plot="${plot.name}"]`);
  const data = [past.time, ...plot.columns.map((c) => past[c])];
  plot.drawn?.destroy();
  const axis = { stroke: colour("--dim"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "12px system-ui" };
  const lines = [{ stroke: colour("--spark"), fill: colour("--tint"), width: 2 }, { stroke: colour("--wait"), width: 2, dash: [6, 4] }];
  plot.drawn = new uPlot({
    width: place.clientWidth, height: place.clientHeight, legend: { show: false },
    cursor: { y: false, points: { size: 7 } },
    scales: { y: { range: (_, low, high) => [0, Math.max(high * 1.1, 1)] } },
    axes: [{ ...axis, size: 26, space: 56, values: (_, all) => all.map((s) => (over === "month" ? date : clock).format(s * 1000)) }, { ...axis, size: 44, values: (_, all) => all.map((v) => plot.value.format(v)) }],
    series: [{}, ...plot.columns.map((label, i) => ({ label, points: { show: false }, ...lines[i] }))],
    hooks: { setCursor: [(u) => {
      const at = u.cursor.idx;
      place.title = at == null ? "" : `${new Date(past.time[at] * 1000).toLocaleString()}: ${plot.columns.map((c) => plot.value.format(past[c][at])).join(", ")}`;
    }] },
  }, data, place);
  const most = Math.max(...plot.columns.flatMap((c) => past[c]));
  place.setAttribute("role", "img");
  place.setAttribute("aria-label", `${place.parentElement.querySelector("figcaption").textContent}: at most ${plot.value.format(most)}, now ${plot.columns.map((c) => plot.value.format(past[c].at(-1))).join(" and ")}`);
}

let over = "hour";
let latest;
let again;

async function look() {
  const answer = await fetch(`/numbers?${new URLSearchParams({ org: box.dataset.org, over })}`).catch(() => null);
  if (!answer?.ok) return;
  latest = await answer.json();
  document.getElementById("plots").hidden = false;
  redraw();
}

const redraw = () => latest && plots.forEach((p) => draw(p, latest));

function listen() {
  const source = new EventSource(`/numbers/live?org=${encodeURIComponent(box.dataset.org)}`);
  source.addEventListener("now", (e) => now(JSON.parse(e.data)));
  source.addEventListener("bye", (e) => {
    if (JSON.parse(e.data) !== "signed-out") return; // the browser connects again by itself
    source.close();
    clearInterval(again);
  });
  source.addEventListener("error", () => source.readyState === EventSource.CLOSED && setTimeout(listen, 10_000));
}

if (box) {
  for (const button of box.querySelectorAll("[data-over]")) {
    button.addEventListener("click", () => {
      over = button.dataset.over;
      for (const b of box.querySelectorAll("[data-over]")) b.setAttribute("aria-pressed", String(b === button));
      look();
    });
  }
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
  let width = innerWidth;
  addEventListener("resize", () => {
    if (width !== innerWidth) redraw();
    width = innerWidth;
  });
  look();
  again = setInterval(look, 60_000);
  listen();
}
