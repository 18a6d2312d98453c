// Gives the state timelines of a dashboard their time axis and their tips.
import { fullTime, hideTip, periodOf, showTip } from "./board-period.js";
import { tickLabel, ticks } from "./board-zone.js";

const followed = new WeakSet();

function drawAxis(axis) {
  const period = periodOf(axis.closest(".board"));
  const { all, step } = ticks(period, axis.clientWidth);
  axis.replaceChildren(...all.map((t) => {
    const label = Object.assign(document.createElement("span"), { textContent: tickLabel(t, step) });
    label.style.left = `${(100 * (t - period.from)) / (period.to - period.from)}%`;
    return label;
  }));
}

function showState({ target, clientX, clientY }) {
  if (!target.matches(".bands path")) return hideTip();
  const { from, to } = periodOf(target.closest(".board"));
  const box = target.ownerSVGElement.getBoundingClientRect();
  const name = target.closest("dd").previousElementSibling.textContent;
  showTip(clientX, clientY, fullTime(from + ((clientX - box.left) / box.width) * (to - from)), [{ colour: target.dataset.colour, name, value: target.dataset.name }]);
}

export function drawTimelines(board) {
  for (const axis of board.querySelectorAll(".timeline .axis")) {
    drawAxis(axis);
    if (followed.has(axis)) continue;
    followed.add(axis);
    new ResizeObserver(() => axis.isConnected && drawAxis(axis)).observe(axis);
    axis.parentElement.addEventListener("pointermove", showState);
    axis.parentElement.addEventListener("pointerleave", hideTip);
  }
}
