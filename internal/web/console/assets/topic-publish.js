// Publishing to the chosen topic. It goes over the page's MQTT connection, so the broker checks the person's permissions.
import { sentence } from "./connection.js";
import { editable } from "./payload.js";

const at = (id) => document.getElementById(id);
const form = at("publish"); // null for a person who may not publish

let level = null;

function say(text, wrong = false) {
  at("sent").className = wrong ? "wrong" : "";
  at("sent").textContent = text;
}

// deleteRetained uses the form of the page Retained, which puts the deletion into the audit log.
async function deleteRetained(topic) {
  const body = new URLSearchParams({ org: at("tree").dataset.org, filter: topic });
  const answer = await fetch("/retained", { method: "POST", body, redirect: "manual" });
  if (!answer.ok) throw new Error("the server did not clear it; delete it on the page Retained to see why");
}

// attempt does something to the chosen topic, and says how that went.
async function attempt(action, success) {
  const { topic } = level;
  const report = (text, wrong) => say(topic === level.topic ? text : `${topic}: ${text}`, wrong);
  say("");
  try {
    await action(topic);
    report(success);
  } catch (err) {
    report(sentence(err.message), true);
  }
}

function clearRetained() {
  if (!confirm(`Clear the retained message of ${level.topic}? Subscribers get an empty message.`)) return;
  attempt(deleteRetained, "The topic has no retained message now.");
}

// draw points the form at a level. What was typed for one topic is never sent to another.
export function draw(chosen) {
  if (!form) return;
  if (chosen !== level) {
    level = chosen;
    form.reset();
    say("");
  }
  const may = level.topic !== null && new RegExp(form.dataset.topics).test(level.topic);
  at("publishing").hidden = !may;
}

// start lets the form publish over a connection.
export function start(connection) {
  if (!form) return;
  const { payload, qos, retain } = form.elements;
  form.addEventListener("submit", (e) => {
    e.preventDefault();
    const options = { qos: Number(qos.value), retain: retain?.checked };
    if (options.retain && payload.value === "") return clearRetained();
    attempt((topic) => connection.publish(topic, payload.value, options), options.qos === 0 ? "Sent. With QoS 0, the server does not confirm it." : "Accepted.");
  });
  at("reuse").addEventListener("click", () => {
    const text = editable(level.last.bytes, level.last.size);
    if (text === null) return say("The latest message cannot be edited as text without changing it.", true);
    payload.value = text;
    payload.focus();
  });
  at("unretain")?.addEventListener("click", clearRetained);
}
