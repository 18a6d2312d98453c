// Previews a panel while it is edited. The server draws it, and offers the channels of the chosen devices.
import { draw } from "./board.js";
import { goTo, withZone } from "./board-period.js";
import { merge, request } from "./merge.js";

const form = document.getElementById("panel-form");
let edits = 0;
let pause;

async function preview() {
  const mine = ++edits;
  form.ariaBusy = "true";
  const { status, page } = await request(withZone(form.getAttribute("action")), new URLSearchParams(new FormData(form)));
  if (mine !== edits) return; // the form has changed again
  form.ariaBusy = null;
  if (status !== 200) return; // saving will say what is wrong
  for (const selector of ["#panel-form", "#preview", ".ranges", ".calendar", "#period > summary"]) {
    const shown = document.querySelector(selector);
    if (shown) merge(shown, page.querySelector(selector));
  }
  draw();
}

function changed({ type, target }) {
  if (type === "input") edits += 1;
  if (target.matches("[data-on-change]") !== (type === "change")) return;
  clearTimeout(pause);
  form.ariaBusy = "true";
  pause = setTimeout(preview, target.matches("select, [type=radio], [type=checkbox]") ? 0 : 300);
}

form.addEventListener("input", changed);
form.addEventListener("change", changed);

// Another period must not lose what has been filled in.
document.addEventListener("period", (event) => {
  event.preventDefault();
  const period = [...event.detail.searchParams].filter(([name]) => ["range", "from", "to"].includes(name));
  form.setAttribute("action", `/dashboards/panel?${new URLSearchParams(period)}`);
  preview();
});
document.querySelector(".board-tools")?.addEventListener("click", (event) => {
  if (!event.target.matches("a")) return;
  event.preventDefault();
  goTo(new URL(event.target.href));
});
