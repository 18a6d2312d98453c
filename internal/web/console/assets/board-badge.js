// Shows the state of a dashboard in its badge: live, out of date, or just saved.
const badge = document.getElementById("board-state");
const savedFor = 2000; // milliseconds for which the badge confirms a new layout
let savedAt = 0;

// sinceSaved returns the milliseconds since this page last saved a layout.
export const sinceSaved = () => Date.now() - savedAt;

// showState sets the badge. kind is "good", "wait" or "bad".
export function showState(kind, text) {
  if (!badge) return;
  badge.hidden = false;
  badge.dataset.state = kind;
  if (badge.textContent !== text) badge.textContent = text;
}

// showLive says that the dashboard is current, unless the badge is still confirming a layout.
export function showLive() {
  if (sinceSaved() >= savedFor) showState("good", "Live");
}

// showSaved confirms a new layout for a moment.
export function showSaved() {
  if (!badge) return;
  showState("good", "Saved");
  savedAt = Date.now();
  setTimeout(() => badge.textContent === "Saved" && showState("good", "Live"), savedFor);
}
