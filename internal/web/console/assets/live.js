// Keeps the readings on the overview up to date. Everything a device says is
// text here: it is set as textContent or drawn as numbers, never as markup.

const keep = 60; // values of a field that its line shows
const maxRows = 1000; // devices on the page
const maxFields = 60; // values of one device
const step = 300_000; // milliseconds for each value of a line that starts from the history
const freshFor = 10_000; // milliseconds

const list = document.getElementById("devices");
const state = document.getElementById("state");
const rows = new Map(); // source → row

const whole = new Intl.NumberFormat(undefined, { maximumFractionDigits: 0 });
const precise = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 5 });
const exact = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const ago = new Intl.RelativeTimeFormat(undefined, { numeric: "auto", style: "short" });

const sizes = ["byte", "kilobyte", "megabyte", "gigabyte", "terabyte", "petabyte"].map((unit) =>
  new Intl.NumberFormat(undefined, { style: "unit", unit, unitDisplay: "short", maximumSignificantDigits: 4 }));

function number(value) {
  return Math.abs(value) >= 100_000 || Number.isInteger(value) ? whole.format(value) : precise.format(value);
}

function size(value) {
  let i = 0;
  while (Math.abs(value) >= 1000 && i < sizes.length - 1) {
    value /= 1000;
    i += 1;
  }
  return sizes[i].format(value);
}

// The units that the end of a name tells.
const units = [
  { of: /[_.]?bytes_per_second$/, show: (v) => `${size(v)}/s` },
  { of: /[_.]?per_second$/, show: (v) => `${number(v)}/s` },
  { of: /[_.]?bytes$/, show: size },
  { of: /[_.]?percent$/, show: (v) => `${number(v)} %` },
  { of: /[_.]?celsius$|^celsius_/, show: (v) => `${number(v)} °C` },
];

// label is the name of a field for people; the unit is beside the value.
function label(name) {
  const unit = units.find((u) => u.of.test(name));
  return ((unit && name.replace(unit.of, "")) || name).replaceAll("_", " ");
}

function show(name, value) {
  if (typeof value === "number") {
    return (units.find((u) => u.of.test(name))?.show ?? number)(value);
  }
  return String(value);
}

// labelOf and shown follow the device's type, where that says how a channel is shown.
function labelOf(owner, name) {
  const given = owner.displays.get(name)?.label;
  return given && given !== name ? given : label(name);
}

function shown(owner, name, value) {
  const { states = {}, decimals, unit } = owner.displays.get(name) ?? {};
  const key = typeof value === "boolean" ? Number(value) : value;
  if (Object.hasOwn(states, key)) return states[key];
  const scaled = unit === "B" || unit === "B/s";
  if (typeof value !== "number" || scaled || (decimals === undefined && !unit)) return show(name, value);
  const text = decimals === undefined ? number(value) : value.toLocaleString(undefined, { minimumFractionDigits: decimals, maximumFractionDigits: decimals });
  return unit ? `${text} ${unit}` : text;
}

// recent returns the line of a channel from the history, if that has enough for one.
function recent(owner, name) {
  const values = owner.displays.get(name)?.recent ?? [];
  return values.length >= 6 ? [...values] : [];
}

function since(time) {
  const s = Math.round((Date.now() - time) / 1000);
  if (s < 2) return "now";
  if (s < 100) return ago.format(-s, "second");
  if (s < 6000) return ago.format(-Math.round(s / 60), "minute");
  if (s < 172_800) return ago.format(-Math.round(s / 3600), "hour");
  return ago.format(-Math.round(s / 86_400), "day");
}

function say(kind, text) {
  state.dataset.state = kind;
  state.textContent = text;
}

function adopt(element) {
  const row = { element, list: element.querySelector(".events"), events: new Map(), seen: element.querySelector(".seen"), fields: new Map(), time: 0 };
  row.displays = new Map(Object.entries(JSON.parse(element.dataset.displays ?? "{}")));
  rows.set(element.dataset.source, row);
  for (const event of row.list.children) { // the page came with what was kept
    const name = event.querySelector("h3").textContent;
    const stored = "stored" in event.dataset; // from the history, which has no event names
    if (!stored) row.events.set(name, event);
    row.time = Math.max(row.time, Date.parse(event.dataset.time));
    for (const field of event.querySelectorAll(".field")) {
      const value = field.querySelector("dd");
      const known = /^\s*0[xbo]/i.test(value.textContent) ? NaN : Number(value.textContent);
      const values = value.textContent.trim() === "" || Number.isNaN(known) ? [] : [known];
      value.textContent = shown(row, field.title, values.length ? known : value.textContent);
      field.querySelector("dt").textContent = labelOf(row, field.title);
      if (stored) {
        draw(field.querySelector("path"), recent(row, field.title));
        continue;
      }
      row.fields.set(`${name}\n${field.title}`, { element: field, value, path: field.querySelector("path"), values });
    }
  }
  age(row);
  return row;
}

// row returns the place of a device, which it makes for one that the page was
// not sent with. A page that shows a part of the devices stays with its part.
function row(reading) {
  const found = rows.get(reading.source);
  if (found) return found;
  if (rows.size >= maxRows || "partial" in list.dataset) return null;
  const element = document.getElementById("device").content.firstElementChild.cloneNode(true);
  element.dataset.source = reading.source;
  const name = element.querySelector("h2");
  if (reading.type) {
    const link = document.createElement("a");
    link.href = `/devices/one?${new URLSearchParams({ org: list.dataset.org, type: reading.type, id: reading.id })}`;
    link.textContent = reading.id;
    name.append(link);
  } else {
    name.textContent = reading.source;
  }
  element.querySelector("p").textContent = reading.type || "";
  list.append(element);
  document.getElementById("empty")?.remove();
  filter();
  return adopt(element);
}

// draw sets the line of a field: its values from left to right, scaled to their range.
function draw(path, values) {
  if (values.length < 2) return path.removeAttribute("d");
  let low = Infinity;
  let high = -Infinity;
  for (const v of values) {
    low = Math.min(low, v);
    high = Math.max(high, v);
  }
  const range = high - low || 1;
  const flat = high === low;
  const gap = 100 / (Math.max(values.length, 12) - 1); // the first few values do not fill the width
  const from = 100 - (values.length - 1) * gap;
  path.setAttribute("d", values.map((v, i) => {
    const y = flat ? 12 : 22 - ((v - low) / range) * 20;
    return `${i ? "L" : "M"}${(from + i * gap).toFixed(2)} ${y.toFixed(2)}`;
  }).join(""));
}

// group returns the place of a kind of event, in the order of their names.
function group(owner, event) {
  const found = owner.events.get(event);
  if (found) return found;
  const element = document.getElementById("event").content.firstElementChild.cloneNode(true);
  element.querySelector("h3").textContent = event;
  const after = [...owner.events.keys()].filter((e) => e > event).sort()[0];
  owner.list.insertBefore(element, after === undefined ? null : owner.events.get(after));
  owner.events.set(event, element);
  return element;
}

function place(owner, event, name) {
  const key = `${event}\n${name}`;
  const found = owner.fields.get(key);
  if (found) return found;
  if (owner.fields.size >= maxFields) return null;
  const element = document.getElementById("field").content.firstElementChild.cloneNode(true);
  element.querySelector("dt").textContent = labelOf(owner, name);
  element.title = name;
  group(owner, event).querySelector("dl").append(element);
  const field = { element, value: element.querySelector("dd"), path: element.querySelector("path"), values: recent(owner, name) };
  field.stepped = field.values.length > 0;
  owner.fields.set(key, field);
  return field;
}

// replaceStored removes the stored values that a live one supersedes.
function replaceStored(owner, event, name) {
  const stored = owner.list.querySelector("[data-stored]");
  if (!stored) return;
  const channels = [name, `${event}.${name}`]; // the history has this machine's values as cpu.user and the like
  if (name === "value") channels.push(event);
  for (const field of stored.querySelectorAll(".field")) {
    if (channels.some((channel) => field.title === channel || field.title.startsWith(`${channel}[`))) field.remove();
  }
  if (!stored.querySelector(".field")) stored.remove();
}

function update(reading) {
  const owner = row(reading);
  if (!owner) return;
  owner.time = Date.parse(reading.time) || Date.now();
  owner.seen.dateTime = new Date(owner.time).toISOString();
  owner.seen.title = exact.format(owner.time);
  const event = reading.event || "message";
  const fields = reading.note ? [{ name: "value", value: reading.note }] : reading.fields;
  for (const { name, value } of fields) {
    replaceStored(owner, event, name);
    const field = place(owner, event, name);
    if (!field) continue;
    field.value.textContent = shown(owner, name, value);
    if (typeof value === "number") {
      const period = Math.floor(owner.time / step);
      if (field.stepped && period === field.period) field.values.pop();
      field.period = period;
      field.values.push(value);
      if (field.values.length > keep) field.values.shift();
      draw(field.path, field.values);
    }
  }
  age(owner);
}

function age(owner) {
  if (!owner.time) return;
  owner.seen.textContent = since(owner.time);
  owner.element.toggleAttribute("data-fresh", Date.now() - owner.time < freshFor);
}

const search = document.getElementById("search");

function filter() {
  if (!search) return;
  const want = search.value.trim().toLowerCase();
  for (const element of list.children) {
    element.hidden = want !== "" && !element.dataset.source.toLowerCase().includes(want);
  }
}

function listen() {
  const source = new EventSource(`/events?org=${encodeURIComponent(list.dataset.org)}&${list.dataset.from ?? ""}`);
  source.addEventListener("hello", () => say("live", "Live"));
  source.addEventListener("readings", (e) => JSON.parse(e.data).forEach(update));
  source.addEventListener("skipped", (e) => say("live", `Live; ${whole.format(JSON.parse(e.data))} readings skipped`));
  source.addEventListener("bye", (e) => {
    if (JSON.parse(e.data) !== "signed-out") return; // the browser connects again by itself
    source.close();
    over();
  });
  source.addEventListener("error", () => {
    if (source.readyState === EventSource.CLOSED) return refused();
    say("wait", "Connection lost; trying again");
  });
}

// refused finds out why the server ended the stream for good: whoever is not
// signed in any more is told so, and everything else is tried again.
async function refused() {
  say("wait", "Connection lost; trying again");
  const answer = await fetch("/", { method: "GET", redirect: "manual", cache: "no-store" }).catch(() => null);
  if (answer && answer.type === "opaqueredirect") return over();
  setTimeout(listen, 1000);
}

function over() {
  say("over", "You are signed out; reload the page");
  for (const owner of rows.values()) owner.element.removeAttribute("data-fresh");
}

if (list) {
  for (const element of list.children) adopt(element);
  if (search) {
    search.closest("label").hidden = false;
    search.addEventListener("input", filter);
  }
  if (state) { // the page has none for somebody who may not receive readings
    say("wait", "Connecting");
    setInterval(() => rows.forEach(age), 1000);
    listen();
  }
}
