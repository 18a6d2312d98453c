// The overview, the device list and a device's page. They work without this script.

const boxes = () => [...document.querySelectorAll(".fleet input[name=device]")];

function showSelection() {
  const all = document.querySelector(".fleet [data-all]");
  if (!all) return;
  const chosen = boxes().filter((box) => box.checked).length;
  all.hidden = false;
  all.checked = chosen === boxes().length;
  all.indeterminate = chosen > 0 && !all.checked;
  document.querySelector("[data-selected]").textContent = ` (${chosen})`;
}

// The server refuses more columns than this.
const maxColumns = 6;

function limitColumns() {
  const choices = [...document.querySelectorAll(".columns input[name=column]")];
  const full = choices.filter((box) => box.checked).length >= maxColumns;
  for (const box of choices) box.disabled = full && !box.checked;
}

function update() {
  showSelection();
  limitColumns();
}

document.addEventListener("change", (e) => {
  if (e.target.matches("[data-all]")) {
    for (const box of boxes()) box.checked = e.target.checked;
  }
  update();
});
document.addEventListener("htmx:afterSwap", update);
addEventListener("pageshow", update); // going back restores the ticks
update();

document.addEventListener("click", (e) => {
  const menu = document.querySelector(".columns[open]");
  if (menu && !menu.contains(e.target)) menu.open = false;
});
document.addEventListener("keydown", (e) => {
  const menu = e.key === "Escape" && document.querySelector(".columns[open]");
  if (!menu) return;
  menu.open = false;
  menu.querySelector("summary").focus();
});

const dropZone = document.querySelector(".drop");
dropZone?.addEventListener("dragover", (e) => e.preventDefault());
dropZone?.addEventListener("drop", (e) => {
  e.preventDefault();
  if (e.dataTransfer.files.length === 1) dropZone.querySelector("input").files = e.dataTransfer.files;
});

// A second click would leave the page that shows the new tokens.
document.addEventListener("submit", (e) => {
  if (e.target.matches("[data-once]")) e.target.querySelector("button").disabled = true;
});

// A part with data-refresh holds still while somebody works in it. If the server is away,
// it stays and says that it is out of date.
const refreshing = (e) => (e.detail.requestConfig?.elt ?? e.detail.elt).matches("[data-refresh]");

function inUse(part) {
  const selecting = !getSelection().isCollapsed && part.contains(getSelection().anchorNode);
  const searching = document.querySelector(".filters.htmx-request") !== null; // its answer replaces the part
  return selecting || searching || part.querySelector("input:checked[name=device], details[open], :focus-visible") !== null;
}

document.addEventListener("htmx:beforeRequest", (e) => {
  if (refreshing(e) && (document.hidden || inUse(e.detail.target))) e.preventDefault();
});
document.addEventListener("htmx:sendError", (e) => {
  if (refreshing(e)) e.detail.target.dataset.stale = "";
});
document.addEventListener("htmx:beforeSwap", (e) => {
  if (!refreshing(e)) return;
  const part = e.detail.target;
  if (e.detail.xhr.status >= 500) {
    part.dataset.stale = "";
    e.stopImmediatePropagation(); // page.js would leave the page to show the error
  } else if (new URL(e.detail.xhr.responseURL).pathname === "/sign-in") {
    e.detail.shouldSwap = false;
    part.dataset.stale = "";
  } else if (inUse(part)) {
    e.detail.shouldSwap = false;
  }
}, true);
