// Opens the folds of a form when something in them has to be seen, and proposes devices. Forms work without it.

function unfold(element) {
  for (let fold = element?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
}

// A browser cannot show its complaint about a folded field, and would refuse the form without a word.
document.addEventListener("invalid", (e) => unfold(e.target), true);

// Not every browser opens the fold that an address points into.
const unfoldTarget = () => unfold(document.getElementById(location.hash.slice(1)));
addEventListener("hashchange", unfoldTarget);
unfoldTarget();

// Whoever presses an Add button can type at once.
document.addEventListener("click", (e) => {
  const fold = e.target.closest("details.add > summary")?.parentElement;
  if (!fold || fold.open) return;
  e.preventDefault();
  fold.open = true;
  fold.querySelector("input:not([type=hidden]), select, textarea")?.focus();
});

// A field for devices proposes what matches its last item: see device_field.go.
let asked = 0;
async function propose({ target: field }) {
  if (!field.matches?.("[data-devices]")) return;
  const kinds = field.dataset.devices;
  const before = kinds.includes("several") ? field.value.match(/^.*,\s*/)?.[0] ?? "" : "";
  const mine = ++asked;
  await new Promise((resume) => setTimeout(resume, 150));
  if (mine !== asked) return; // the person is still typing
  const body = new URLSearchParams({ org: field.form.elements.org.value, kinds, find: field.value.slice(before.length).slice(0, 100) });
  const found = await fetch("/devices/pick", { method: "POST", body }).then((answer) => answer.json()).catch(() => []); // typing works without them
  if (mine !== asked) return;
  const list = document.getElementById("proposed-devices") ?? document.body.appendChild(Object.assign(document.createElement("datalist"), { id: "proposed-devices" }));
  list.replaceChildren(...found.map(({ Value, Words }) => new Option(Words, before + Value)));
  field.setAttribute("list", list.id);
}
document.addEventListener("focusin", propose);
document.addEventListener("input", propose);
