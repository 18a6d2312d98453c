// Shows messages as they come, over a connection of this page's own. What a message says
// is text here, never markup.
import { Client } from "./mqtt.js";

const most = 200; // messages on the page
const longest = 16 << 10; // bytes of a payload that are shown
const tooSlow = 0x97; // the reason code for who does not keep up
const at = (id) => document.getElementById(id);
const live = at("live");
const list = at("list");
const line = at("message").content.firstElementChild;
const time = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3, hour12: false });
const whole = new Intl.NumberFormat();
const utf8 = new TextDecoder("utf-8", { fatal: true });

const filters = new Map(); // filter → its element
let client = null;
let fresh = []; // messages that are not on the page yet, the latest of them
let paused = false;
let total = 0;
let before = 0; // total, a second ago
let wait = 1000; // milliseconds until the next attempt to connect
let qos = 2; // of subscriptions: as messages were sent, as long as the page keeps up

function say(kind, text) {
  at("state").dataset.state = kind;
  at("state").textContent = text;
}

const sentence = (s) => s.charAt(0).toUpperCase() + s.slice(1);

function complain(err) {
  at("why").hidden = !err;
  at("why").textContent = err ? sentence(err.message) : "";
}

// dump shows bytes that are no text.
function dump(bytes) {
  const lines = [];
  for (let i = 0; i < bytes.length; i += 16) {
    const row = [...bytes.subarray(i, i + 16)];
    const hex = row.map((b) => b.toString(16).padStart(2, "0")).join(" ");
    lines.push(`${i.toString(16).padStart(4, "0")}  ${hex.padEnd(47)}  ${row.map((b) => (b > 31 && b < 127 ? String.fromCharCode(b) : ".")).join("")}`);
  }
  return lines.join("\n");
}

// read returns a payload in one line and as a whole: JSON with its lines, text as it is,
// anything else as bytes.
function read(payload) {
  if (payload.length === 0) return { short: "empty", long: "" };
  const part = payload.subarray(0, longest);
  const rest = payload.length > longest ? `\n… the first ${whole.format(longest)} of ${whole.format(payload.length)} bytes` : "";
  let text;
  try {
    text = utf8.decode(part);
  } catch {
    text = null;
  }
  if (text === null || /[\u0000-\u0008\u000e-\u001f]/.test(text)) return { short: `${whole.format(payload.length)} bytes`, long: dump(part) + rest };
  try {
    return { short: text.slice(0, 200), long: JSON.stringify(JSON.parse(text), null, 2) };
  } catch {
    return { short: text.slice(0, 200), long: text + rest };
  }
}

function element(message) {
  const li = line.cloneNode(true);
  const when = li.querySelector("time");
  when.dateTime = message.time.toISOString();
  when.textContent = time.format(message.time);
  li.querySelector("code").textContent = message.topic;
  li.querySelector(".marks").textContent = `QoS ${message.qos}${message.retain ? ", retained" : ""}`;
  const { short, long } = read(message.payload);
  li.querySelector(".dim").textContent = short;
  const pre = li.querySelector("pre");
  pre.textContent = long;
  pre.hidden = long === "";
  return li;
}

// draw brings the latest messages onto the page, four times a second at most: more of
// them nobody could read.
function draw() {
  if (paused || fresh.length === 0) return;
  const some = fresh.slice(-most).reverse().map(element);
  fresh = [];
  at("nothing").hidden = true;
  list.prepend(...some);
  while (list.childElementCount > most) list.lastElementChild.remove();
}

function count() {
  const rate = total - before;
  before = total;
  at("rate").textContent = total === 0 ? "" : `${whole.format(rate)} a second, ${whole.format(total)} in all${qos === 0 ? "; too many to get each of them" : ""}${paused ? "; paused" : ""}`;
}

function take(message) {
  total += 1;
  fresh.push({ ...message, time: new Date() });
  if (fresh.length > 2 * most) fresh = fresh.slice(-most);
}

// connect asks the server for what this page connects with, once; it ends with the session.
async function connect() {
  say("wait", "Connecting");
  try {
    const answer = await fetch("/live/pass", { method: "POST", body: new URLSearchParams({ org: live.dataset.org }), redirect: "manual" });
    if (answer.status === 401 || answer.status === 403) return say("over", "You have lost access to this page; reload it");
    if (!answer.ok) throw new Error("the server cannot be asked now");
    client = await Client.connect(`wss://${location.host}/live/mqtt`, await answer.json());
    client.onMessage = take;
    client.onEnd = (err) => {
      client = null;
      if (err?.code === tooSlow) qos = 0; // then the server leaves out what there is no room for
      if (err) again(err);
    };
    say("live", "Live");
    wait = 1000;
    for (const filter of [...filters.keys()]) await follow(filter);
  } catch (err) {
    if (!client) again(err);
  }
}

function again(err) {
  say("wait", "Connection lost; trying again");
  complain(err);
  setTimeout(connect, wait);
  wait = Math.min(2 * wait, 30_000);
}

// follow subscribes. What is refused is on the page no more.
async function follow(filter) {
  try {
    await client.subscribe(filter, qos);
    complain(null);
  } catch (err) {
    if (err.code === undefined) return; // the connection was lost, and the next one tries again
    forget(filter);
    complain(err);
  }
}

function forget(filter) {
  filters.get(filter)?.remove();
  filters.delete(filter);
}

function show(filter) {
  if (filters.has(filter)) return;
  const li = document.createElement("li");
  const code = document.createElement("code");
  const button = document.createElement("button");
  code.textContent = filter;
  button.type = "button";
  button.textContent = "Remove";
  button.ariaLabel = `Remove ${filter}`;
  button.addEventListener("click", () => {
    forget(filter);
    client?.unsubscribe(filter).catch(complain);
  });
  li.append(code, button);
  at("filters").append(li);
  filters.set(filter, li);
  if (client) follow(filter);
}

at("subscribe").addEventListener("submit", (e) => {
  e.preventDefault();
  show(e.target.elements.filter.value.trim());
});

at("publish")?.addEventListener("submit", async (e) => {
  e.preventDefault();
  const { topic, payload, qos, retain } = e.target.elements;
  const sent = at("sent");
  sent.className = "";
  sent.textContent = "";
  try {
    if (!client) throw new Error("Not connected; try again in a moment");
    await client.publish(topic.value.trim(), payload.value, { qos: Number(qos.value), retain: retain.checked });
    sent.textContent = qos.value === "0" ? "Sent" : "The server has it";
  } catch (err) {
    sent.className = "wrong";
    sent.textContent = sentence(err.message);
  }
});

at("pause").addEventListener("click", () => {
  paused = !paused;
  at("pause").textContent = paused ? "Continue" : "Pause";
  draw();
});
at("clear").addEventListener("click", () => {
  fresh = [];
  list.replaceChildren();
  at("nothing").hidden = false;
});

at("pause").hidden = false;
at("clear").hidden = false;
setInterval(draw, 250);
setInterval(count, 1000);
show(at("subscribe").elements.filter.value);
connect();
