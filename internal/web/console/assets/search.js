// Ctrl-K and / open a dialog that shows the results of the page /search while somebody types.
const link = document.getElementById("search-link");
const field = Object.assign(document.createElement("input"), { type: "text", maxLength: 200, placeholder: "Devices, dashboards, pages and the manual", ariaLabel: "Search" });
const results = Object.assign(document.createElement("div"), { ariaLive: "polite" });
const dialog = Object.assign(document.createElement("dialog"), { className: "finder", ariaLabel: "Search" });
dialog.append(field, results);

let pending; // aborts the request for earlier words, whose answer could come later
let timer;
let shown = ""; // the words that the results are for

function open(event) {
  event.preventDefault();
  if (!dialog.isConnected) document.body.append(dialog);
  dialog.showModal();
  field.select();
}

async function find() {
  clearTimeout(timer);
  pending?.abort();
  pending = new AbortController();
  const words = field.value;
  try {
    const answer = await fetch(`${link.href}&q=${encodeURIComponent(words)}`, { signal: pending.signal });
    results.replaceChildren(window.parseAnswer(await answer.text()).querySelector(".hits, .notice"));
    shown = words;
  } catch (error) {
    if (error.name !== "AbortError") results.textContent = "The server does not answer.";
  }
}

field.addEventListener("input", () => {
  clearTimeout(timer);
  timer = setTimeout(find, 200);
});

dialog.addEventListener("keydown", async (e) => {
  if (e.isComposing) return;
  const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
  if (step) {
    e.preventDefault();
    const stops = [field, ...results.querySelectorAll("a")];
    stops.at((stops.indexOf(document.activeElement) + step) % stops.length).focus();
  } else if (e.key === "Enter" && e.target === field) {
    if (shown !== field.value) await find();
    if (shown === field.value) results.querySelector(".hits a")?.click();
  }
});

dialog.addEventListener("click", (e) => {
  if (e.target === dialog) dialog.close(); // its backdrop
});

link.addEventListener("click", open);
document.addEventListener("keydown", (e) => {
  const command = e.ctrlKey || e.metaKey;
  const typing = e.target.closest?.("input, textarea, select, [contenteditable]");
  if (command ? e.key === "k" : e.key === "/" && !typing) open(e);
});
