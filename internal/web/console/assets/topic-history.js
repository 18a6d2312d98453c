// The recent messages of the chosen topic, and how each differs from the one before.
import { condense, diff } from "./diff.js";
import { describe, preview } from "./payload.js";

const longest = 64 << 10; // bytes of a payload that are shown and compared
const maxLines = 500; // of the differences

const at = (id) => document.getElementById(id);
const list = at("recent");
const template = at("recent-message").content.firstElementChild;
const whole = new Intl.NumberFormat();

let level = null;
let buttons = new Map(); // message → its button, oldest first
let pinned = null; // the message that somebody has chosen; the list stands still meanwhile

const textOf = (message) => describe(message.bytes, longest, message.size) || "(empty)";
const isCut = (message) => message.size > Math.min(longest, message.bytes.length);
const sameBytes = (a, b) => a.length === b.length && a.every((byte, i) => byte === b[i]);

function newButton(message) {
  const button = template.cloneNode(true);
  const [time, text] = button.children;
  time.dateTime = new Date(message.time).toISOString();
  text.textContent = preview(message.bytes, message.size);
  button.addEventListener("click", () => pin(message === pinned ? null : message));
  return button;
}

function lineElement([mark, text]) {
  const element = document.createElement({ "+": "ins", "-": "del" }[mark] ?? "span");
  element.textContent = `${mark} ${text}\n`;
  return element;
}

// compare returns the lines that differ, and a note on what they do not show.
function compare(previous, message) {
  if (!previous) return { lines: [], note: "This page does not have the message before it." };
  const all = diff(textOf(previous), textOf(message));
  const lines = all.some(([mark]) => mark !== " ") ? condense(all) : [];
  const notes = [];
  if (isCut(previous) || isCut(message)) notes.push("Only the start of a large message is compared.");
  else if (sameBytes(previous.bytes, message.bytes)) notes.push("It is the same as the message before it.");
  else if (lines.length === 0) notes.push("It has the same values as the message before it, written differently.");
  if (lines.length > maxLines) notes.push(`These are the first ${maxLines} of ${whole.format(lines.length)} lines.`);
  return { lines: lines.slice(0, maxLines), note: notes.join(" ") };
}

function drawChosen() {
  const messages = [...buttons.keys()];
  const message = pinned ?? messages.at(-1);
  const { lines, note } = compare(messages.find((m) => m.number === message.number - 1), message);
  at("changes").replaceChildren(...lines.map(lineElement));
  at("changes").hidden = lines.length === 0;
  at("changes-note").textContent = note;
  at("changes-of").textContent = pinned ? "in the chosen message" : "in the latest message";
  at("chosen").hidden = !pinned;
  at("chosen-payload").textContent = pinned ? textOf(pinned) : "";
  for (const [m, button] of buttons) button.ariaPressed = m === pinned;
}

// drawList keeps the buttons that stay, and so the focus.
function drawList() {
  const messages = [...level.history ?? [], level.last];
  const current = new Map(messages.map((m) => [m, buttons.get(m) ?? newButton(m)]));
  for (const [message, button] of buttons) {
    if (!current.has(message)) button.remove();
  }
  for (const button of current.values()) {
    if (!button.isConnected) list.prepend(button);
  }
  buttons = current;
  const part = messages.length < level.own ? `${whole.format(messages.length)} of ` : "";
  at("recent-count").textContent = `${part}${whole.format(level.own)} since this page opened`;
}

function pin(message) {
  pinned = message;
  if (!pinned) drawList();
  drawChosen();
}

// draw shows the messages of a level that has some.
export function draw(chosen) {
  if (chosen === level && (pinned || buttons.has(level.last))) return;
  level = chosen;
  pin(null);
}

at("follow").addEventListener("click", () => {
  pin(null);
  list.firstElementChild.focus();
});
