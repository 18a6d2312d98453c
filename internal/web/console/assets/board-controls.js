// Sends what somebody does with a switch, a slider or a button. What those show comes from the server alone.
import { request } from "./merge.js";

const settleAfter = 400; // milliseconds without a key or a drag, after which a slider's value is sent
const moved = new Map(); // a slider that is in use → what it is for, its value and its timer
let sending = Promise.resolve(); // one request at a time, so that the last position wins

// subjectOf returns what a control is for now. An update may give its place to another device.
function subjectOf(control) {
  const { panel, ask } = control.closest(".controls").dataset;
  return { panel, target: control.closest("li").dataset.target, question: ask === undefined ? null : control.closest("fieldset").ariaLabel };
}

async function send(control, { panel, target, question }, position) {
  const board = document.getElementById("board");
  const refusal = control.closest(".panel")?.querySelector(".refusal");
  const choice = control.matches(".button-control *") ? "" : ` ${position}`;
  if (!board || !refusal) return;
  if (!question || confirm(`${question}${choice}?`)) {
    const address = `/dashboards/control${new URL(board.dataset.source, location.href).search}`;
    sending = sending.then(() => request(address, new URLSearchParams({ panel, target, position })));
    const { status, page } = await sending;
    const why = page?.querySelector("main p")?.textContent ?? "The server did not answer, so this may not have been sent.";
    refusal.textContent = status === 204 ? "" : why;
  }
  board.dispatchEvent(new Event("board:refresh"));
}

// drawSliders puts each slider where the server has it, unless it is in use.
export function drawSliders(board) {
  for (const slider of board.querySelectorAll(".controls input")) {
    slider.value = moved.get(slider)?.value ?? slider.defaultValue;
    const output = slider.nextElementSibling;
    if (moved.has(slider)) output.textContent = `→ ${slider.value} ${output.dataset.unit}`;
  }
}

document.addEventListener("click", ({ target, detail }) => {
  const isSecondClick = detail > 1;
  if (target.matches(".controls button") && !isSecondClick) send(target, subjectOf(target), target.value);
});

document.addEventListener("input", ({ target }) => {
  if (!target.matches(".controls input")) return;
  const { subject, timer } = moved.get(target) ?? { subject: subjectOf(target) };
  clearTimeout(timer);
  moved.set(target, { subject, value: target.value });
  drawSliders(target.parentElement);
});

function release({ target }) {
  const move = moved.get(target);
  if (!move || move.timer) return;
  move.timer = setTimeout(async () => {
    await send(target, move.subject, move.value);
    if (moved.get(target) === move) moved.delete(target);
  }, settleAfter);
}

document.addEventListener("change", release);
document.addEventListener("pointerup", release);
