// Shows a dashboard alone, fitted to the screen, while its address has the parameter wall.
import { request } from "./merge.js";

const root = document.documentElement;
const board = document.getElementById("board");
const button = document.getElementById("wall");
const wide = matchMedia("(min-width: 46.01rem)"); // narrower boards are one column, and scroll
let wakeLock = null; // a promise
let resting = 0;

export const isWall = () => root.classList.contains("wall");

// fitWall sets the size of text, and with it that of everything, so that all rows fit.
export function fitWall() {
  if (!isWall() || !wide.matches) return root.style.removeProperty("font-size");
  const rows = getComputedStyle(board).gridTemplateRows.split(" ").length;
  const [remsHigh, remsWide] = [rows * 4.75 + 4, 70];
  root.style.fontSize = `${Math.max(Math.min(innerHeight / remsHigh, innerWidth / remsWide), 9)}px`;
}

// reloadWhenAllowed brings a wall back once it has access again, as after a restore or a lifted lock.
export function reloadWhenAllowed() {
  setInterval(async () => {
    if (isWall() && !document.hidden && (await request(`${board.dataset.source}&latest`)).status === 200) location.reload();
  }, 60_000);
}

// A browser drops the lock whenever the page is hidden, and may refuse it, as on a low battery.
function keepAwake() {
  wakeLock?.then((lock) => lock?.release());
  wakeLock = isWall() && !document.hidden ? navigator.wakeLock?.request("screen").catch(() => null) : null;
}

function showPointer() {
  if (!isWall()) return;
  root.classList.remove("resting");
  clearTimeout(resting);
  resting = setTimeout(() => root.classList.add("resting"), 3000);
}

function setWall(on) {
  root.classList.toggle("wall", on);
  button.ariaPressed = String(on);
  const address = new URL(location.href);
  if (on) address.searchParams.set("wall", "");
  else address.searchParams.delete("wall");
  history.replaceState(history.state, "", address);
  keepAwake();
  showPointer();
  fitWall();
}

if (board && button) {
  button.hidden = false;
  button.addEventListener("click", () => {
    setWall(!isWall());
    if (isWall() && document.fullscreenEnabled) root.requestFullscreen().catch(() => {}); // it still fills the window
    else if (document.fullscreenElement) document.exitFullscreen();
  });
  document.addEventListener("fullscreenchange", () => document.fullscreenElement || setWall(false));
  document.addEventListener("keydown", (event) => event.key === "Escape" && isWall() && button.click());
  document.addEventListener("visibilitychange", keepAwake);
  document.addEventListener("pointermove", showPointer);
  document.addEventListener("pointerdown", showPointer);
  addEventListener("resize", fitWall);
  if (new URLSearchParams(location.search).has("wall")) setWall(true);
}
