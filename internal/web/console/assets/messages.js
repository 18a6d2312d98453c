// Shows messages as they come, over a connection of this page's own. What a message says
// is text here, never markup.
import { Connection, sentence } from "./connection.js";
import { describe, preview } from "./payload.js";

const most = 200; // messages on the page
const longest = 16 << 10; // bytes of a payload that are shown
const at = (id) => document.getElementById(id);
const live = at("live");
const list = at("list");
const line = at("message").content.firstElementChild;
const whole = new Intl.NumberFormat();

const filters = new Map(); // filter → its element
const connection = new Connection(live.dataset.org, { qos: 2 }); // shows messages with the QoS they were sent with
let fresh = []; // messages that are not on the page yet, the latest of them
let paused = false;
let total = 0;
let before = 0; // total, a second ago

function element(message) {
  const li = line.cloneNode(true);
  const when = li.querySelector("time");
  when.dateTime = message.time.toISOString();
  li.querySelector("code").textContent = message.topic;
  li.querySelector(".marks").textContent = `QoS ${message.qos}${message.retain ? ", retained" : ""}`;
  li.querySelector(".dim").textContent = preview(message.payload);
  const pre = li.querySelector("pre");
  pre.textContent = describe(message.payload, longest);
  pre.hidden = message.payload.length === 0;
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
  at("rate").textContent = total === 0 ? "" : `${whole.format(rate)} a second, ${whole.format(total)} in all${connection.lossy ? "; too many to get each of them" : ""}${paused ? "; paused" : ""}`;
}

function take(message) {
  total += 1;
  fresh.push({ ...message, time: new Date() });
  if (fresh.length > 2 * most) fresh = fresh.slice(-most);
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
    connection.unsubscribe(filter);
  });
  li.append(code, button);
  at("filters").append(li);
  filters.set(filter, li);
  connection.subscribe(filter);
}

at("subscribe").addEventListener("submit", (e) => {
  e.preventDefault();
  show(e.target.elements.filter.value.trim());
});

// recipient asks whether the device that a command is for could get it. The message is
// published by then, so a failure only means that nobody knows.
async function recipient(topic, qos) {
  try {
    const answer = await fetch("/live/recipient", { method: "POST", body: new URLSearchParams({ org: live.dataset.org, topic, qos }) });
    return await answer.json();
  } catch {
    return {};
  }
}

at("publish")?.addEventListener("submit", async (e) => {
  e.preventDefault();
  const { topic, payload, qos, retain } = e.target.elements;
  const sent = at("sent");
  sent.className = "";
  sent.textContent = "";
  try {
    await connection.publish(topic.value.trim(), payload.value, { qos: Number(qos.value), retain: retain.checked });
    const { text, lost } = await recipient(topic.value.trim(), qos.value);
    const accepted = qos.value === "0" ? "Sent" : "Accepted";
    sent.className = lost ? "wrong" : "";
    sent.textContent = text || `${accepted}. Only clients that subscribe to this topic get it, and there may be none.`;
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
connection.onMessage = take;
connection.onRefused = forget;
connection.open();
