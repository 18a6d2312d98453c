// The topics page: a live tree of what clients send, and the details of one topic.
// What a client has sent is text here, never markup.
import { Connection } from "./connection.js";
import { describe, numbers, preview } from "./payload.js";
import * as recent from "./topic-history.js";
import * as plots from "./topic-plots.js";
import * as publishing from "./topic-publish.js";
import { TopicTree, first, limits } from "./topic-tree.js";

const rowsPerBranch = 200;
const maxRows = 1500;
const longest = 1 << 20; // bytes of a payload that are shown

const at = (id) => document.getElementById(id);
const treeElement = at("tree");
const rowTemplate = at("row").content.firstElementChild;
const whole = new Intl.NumberFormat();
const rounded = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 2 });
const natural = new Intl.Collator(undefined, { numeric: true });

const tree = new TopicTree(Date.now());
const connection = new Connection(treeElement.dataset.org, { qos: 1, retainAsPublished: true });
const expanded = new Map(); // Level → whether its children are shown
const sortedByName = new WeakMap(); // the children of a Level → the first of them, and their number
let elements = new Map(); // Level, or the text of a note → its element
let rows = []; // on the page, in order
let selected = null; // a row
let described = null; // the message that the details show
let paused = false;
let lastID = 0;

const plural = (n, noun) => `${whole.format(n)} ${noun}${n === 1 ? "" : "s"}`;

function rateText(rate) {
  if (rate === 0) return "";
  return rate < 1 ? `${rounded.format(rate * 60)}/min` : `${rounded.format(rate)}/s`;
}

// setText leaves alone what has not changed, so that a selection in it stays.
function setText(element, text) {
  if (element.textContent !== text) element.textContent = text;
}

function order(nameOf) {
  const byName = (a, b) => natural.compare(nameOf(a), nameOf(b));
  return at("order").value === "busiest" ? (a, b) => b.messages - a.messages || byName(a, b) : byName;
}

// firstChildren returns the children that a branch shows. By name, they change only when one is added.
function firstChildren(children) {
  const choose = () => first(children.values(), rowsPerBranch, order((x) => x.name));
  if (at("order").value === "busiest") return choose();
  if (sortedByName.get(children)?.size !== children.size) sortedByName.set(children, { size: children.size, levels: choose() });
  return sortedByName.get(children).levels;
}

// opensByItself says whether a new branch starts open: near the top or small, and while the page is short.
function opensByItself({ level, depth }, rowsAbove) {
  return depth === 1 || ((depth === 2 || level.topics <= 3) && level.children.size <= 50 && rowsAbove < 200);
}

// branchRows lists what is visible below a row. Levels with nothing but one child share its row.
function branchRows(parent, out) {
  const children = parent.level.children ?? new Map();
  const depth = parent.depth + 1;
  let shown = 0;
  for (let level of firstChildren(children)) {
    if (out.length >= maxRows && depth > 1) break;
    const names = [level.name];
    while (level.topic === null && level.children.size === 1) {
      [level] = level.children.values();
      names.push(level.name);
    }
    const label = names.join("/");
    const row = { level, label, depth, parent, path: depth === 1 ? label : `${parent.path}/${label}` };
    out.push(row);
    shown += 1;
    if (level.children && !expanded.has(level)) expanded.set(level, opensByItself(row, out.length));
    if (expanded.get(level)) branchRows(row, out);
  }
  if (shown < children.size) out.push({ note: `${whole.format(children.size - shown)} more in ${parent.path || "all"}; search to find them`, depth });
  return out;
}

// searchRows lists the topics whose names contain every word.
function searchRows(words) {
  const matches = [];
  for (const [name, level] of tree.byName) {
    const folded = name.toLowerCase();
    if (words.every((word) => folded.includes(word))) matches.push(level);
  }
  const out = first(matches, rowsPerBranch, order((x) => x.topic)).map((level) => ({ level, label: level.topic, path: level.topic, depth: 1, flat: true }));
  if (matches.length > out.length) out.push({ note: `${whole.format(matches.length - out.length)} more match; add a word`, depth: 1 });
  if (matches.length === 0) out.push({ note: "No topic matches", depth: 1 });
  return out;
}

const isBranch = (row) => !row.flat && Boolean(row.level.children);

function rowElement(row, now) {
  let element = elements.get(row.level ?? row.note);
  if (!element) {
    element = rowTemplate.cloneNode(true);
    element.id = `topic-${++lastID}`;
  }
  const [name, value, count, rate] = element.children;
  element.ariaLevel = row.depth;
  element.style.setProperty("--depth", row.depth - 1);
  if (row.note) {
    element.ariaDisabled = "true";
    setText(name, row.note);
    return element;
  }
  const { level } = row;
  element.ariaSelected = level === selected?.level;
  element.ariaExpanded = isBranch(row) ? expanded.get(level) : null;
  element.classList.toggle("has-message", level.last !== null);
  element.classList.toggle("retained", level.retained !== null);
  element.classList.toggle("fresh", level.last !== null && now - level.last.time < 1000);
  setText(name, row.label || "(empty)");
  setText(value, level.last ? preview(level.last.bytes, level.last.size) : plural(level.topics, "topic"));
  setText(count, whole.format(level.messages));
  setText(rate, rateText(tree.rate(level, now)));
  return element;
}

function drawTree(now) {
  const words = at("search").value.toLowerCase().split(/\s+/).filter(Boolean);
  rows = words.length > 0 ? searchRows(words) : branchRows({ level: tree.root, depth: 0, path: "" }, []);
  const current = new Map(rows.map((row) => [row.level ?? row.note, rowElement(row, now)]));
  for (const [key, element] of elements) {
    if (!current.has(key)) element.remove();
  }
  elements = current;
  let next = treeElement.firstElementChild;
  for (const element of current.values()) {
    if (element === next) next = next.nextElementSibling;
    else treeElement.insertBefore(element, next);
  }
  const active = elements.get(selected?.level);
  if (active) treeElement.setAttribute("aria-activedescendant", active.id);
  else treeElement.removeAttribute("aria-activedescendant");
  treeElement.hidden = rows.length === 0;
  at("waiting").hidden = rows.length > 0;
}

function drawTotals(now) {
  const { root } = tree;
  setText(at("totals"), [plural(root.topics, "topic"), plural(root.messages, "message"), rateText(tree.rate(root, now))].filter(Boolean).join(" · "));
  const losses = [];
  if (tree.ignored > 0) losses.push(`This page is full: it holds up to ${whole.format(limits.topics)} topics, and has left out ${plural(tree.ignored, "message")} on others.`);
  if (connection.lossy) losses.push("Messages come faster than this page takes them, so counts and rates are too low.");
  at("losses").hidden = losses.length === 0;
  setText(at("losses"), `${losses.join(" ")} Subscribe to fewer topics.`);
}

// drawNumbers shows a button for each number of the latest message. It reuses them, to keep the focus.
function drawNumbers({ bytes, size }) {
  const found = bytes.length === size && size <= longest ? numbers(bytes) : [];
  const list = at("numbers");
  while (list.childElementCount > found.length) list.lastElementChild.remove();
  while (list.childElementCount < found.length) list.append(at("number").content.firstElementChild.cloneNode(true));
  found.forEach(({ path, text }, i) => {
    const button = list.children[i];
    button.value = JSON.stringify(path);
    setText(button.children[0], path.join(" › ") || "value");
    setText(button.children[1], text);
  });
  at("plottable").hidden = found.length === 0;
}

function drawReceiversLink({ topic }) {
  const link = at("receivers");
  if (!link) return;
  link.hidden = topic === null;
  link.search = new URLSearchParams({ org: treeElement.dataset.org, topic: topic ?? "" });
}

function drawDetails(now) {
  at("unselected").hidden = selected !== null;
  at("details").hidden = selected === null;
  if (!selected) return;
  const { level } = selected;
  const { last, retained } = level;
  setText(at("name"), level.topic ?? `${selected.path}/#`);
  setText(at("count"), whole.format(level.messages) + (level.children ? ` on ${plural(level.topics, "topic")}` : ""));
  setText(at("rate"), rateText(tree.rate(level, now)) || "none lately");
  at("latest").hidden = !last;
  at("kept").hidden = !retained || retained === last;
  drawReceiversLink(level);
  publishing.draw(level);
  if (!last) return;
  recent.draw(level);
  if (last !== described) {
    described = last;
    const time = document.createElement("time");
    time.dateTime = new Date(last.time).toISOString();
    time.dataset.local = "clock";
    at("received").replaceChildren(time, ` · ${plural(last.size, "byte")}${retained === last ? " · retained" : ""}`);
    setText(at("payload"), describe(last.bytes, longest, last.size) || "(empty)");
    if (retained) setText(at("retained"), describe(retained.bytes, longest, retained.size));
    drawNumbers(last);
  }
  for (const button of at("numbers").children) {
    const plotted = plots.isPlotted(level, JSON.parse(button.value));
    button.ariaPressed = plotted;
    button.disabled = !plotted && plots.isFull();
  }
  setText(at("plot-hint"), plots.isFull() ? `There is room for ${plots.maxPlots} plots; remove one first.` : "Choose a number to plot it.");
}

function draw() {
  const now = Date.now();
  drawTree(now);
  drawTotals(now);
  drawDetails(now);
  plots.draw();
}

// refresh draws twice a second, and less often when a huge tree makes that slow.
function refresh() {
  const started = performance.now();
  if (!paused && !document.hidden) draw();
  setTimeout(refresh, Math.max(500, 10 * (performance.now() - started)));
}

function select(row) {
  if (!row?.level || row.depth === 0) return;
  selected = row;
  tree.watch(row.level);
  draw();
  elements.get(row.level)?.scrollIntoView({ block: "nearest" });
}

function expand(row, open) {
  if (isBranch(row)) expanded.set(row.level, open);
  select(row);
}

treeElement.addEventListener("click", (e) => {
  const row = rows[[...treeElement.children].indexOf(e.target.closest("li"))];
  if (!row?.level) return;
  expand(row, !expanded.get(row.level));
  const { top } = at("details").getBoundingClientRect(); // below the plots, and on a phone below the tree
  if (!isBranch(row) && (top < 0 || top > 0.7 * innerHeight)) at("details").scrollIntoView({ block: "start" });
});

// The keys are those of the WAI-ARIA tree view pattern.
treeElement.addEventListener("keydown", (e) => {
  const items = rows.filter((row) => row.level);
  const index = items.findIndex((row) => row.level === selected?.level);
  const row = items[index];
  const closed = row && isBranch(row) && !expanded.get(row.level);
  const open = row && isBranch(row) && !closed;
  const action = {
    ArrowDown: () => select(items[index + 1]),
    ArrowUp: () => select(items[Math.max(0, index - 1)]),
    ArrowRight: () => (closed ? expand(row, true) : open && select(items[index + 1])),
    ArrowLeft: () => (open ? expand(row, false) : select(row?.parent)),
    Home: () => select(items[0]),
    End: () => select(items.at(-1)),
    Enter: () => row && expand(row, closed),
  }[e.key];
  if (!action || e.altKey || e.ctrlKey || e.metaKey) return;
  e.preventDefault();
  action();
});

at("numbers").addEventListener("click", (e) => {
  const button = e.target.closest("button");
  if (!button) return;
  plots.toggle(selected.level, JSON.parse(button.value));
  drawDetails(Date.now());
});
at("search").addEventListener("input", draw);
at("order").addEventListener("change", draw);
at("pause").addEventListener("click", () => {
  paused = !paused;
  at("pause").textContent = paused ? "Continue" : "Pause";
});
at("copy").hidden = !navigator.clipboard;
at("copy").addEventListener("click", () => navigator.clipboard.writeText(at("name").textContent));

connection.onMessage = (message) => {
  const time = Date.now();
  const level = tree.add(message, time);
  if (level) plots.record(level, { bytes: message.payload, size: message.payload.length, time });
};
for (const filter of at("filters").children) connection.subscribe(filter.textContent);
publishing.start(connection);
connection.open();
refresh();
