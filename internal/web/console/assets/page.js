// What every page of somebody who is signed in has: it guards what htmx makes of answers,
// and copies secrets. Pages work without it.

// Text becomes elements only if it is, to the letter, the page that this server answered
// last. Nothing that a script puts together, or finds in a message, is taken for markup.
let answer = null;
const harmless = ["", "<svg/>"]; // with which Leaflet empties elements, and asks whether SVG works
window.trustedTypes?.createPolicy("default", { createHTML: (text) => (text === answer || harmless.includes(text) ? text : null) });
document.addEventListener("htmx:beforeSwap", (e) => {
  answer = e.detail.serverResponse;
  if (e.detail.xhr.status === 401) location.assign(location.pathname + location.search); // it asks to sign in, and then comes back
  else if (e.detail.isError) location.assign(e.detail.xhr.responseURL); // it says why
});
document.addEventListener("htmx:afterSwap", () => { answer = null; });

// parseAnswer makes a document of markup that this server has sent through a stream.
window.parseAnswer = (markup) => {
  const before = answer;
  answer = markup;
  try {
    return new DOMParser().parseFromString(markup, "text/html");
  } finally {
    answer = before;
  }
};

for (const button of document.querySelectorAll("[data-copy]")) {
  if (!navigator.clipboard) break;
  button.hidden = false;
  button.addEventListener("click", async () => {
    await navigator.clipboard.writeText(button.dataset.copy);
    button.textContent = "Copied";
  });
}

// A form takes along what has been typed into another one, so that its answer can keep it.
document.addEventListener("submit", (e) => {
  for (const input of e.target.querySelectorAll("[data-from]")) input.value = document.querySelector(input.dataset.from).value;
});

// "All devices" and the groups exclude each other. Without this script, a ticked group wins.
document.addEventListener("change", (e) => {
  const scope = e.target.closest("fieldset.scope");
  if (!scope || !e.target.checked) return;
  const others = e.target.name === "all" ? "[name=group]" : "[name=all]";
  for (const box of scope.querySelectorAll(others)) box.checked = false;
});

// The navigation may be longer than the window, and tabs wider: where somebody is in them,
// is to be seen.
for (const here of document.querySelectorAll(":is(.links, .subject, .tabs) [aria-current]")) here.scrollIntoView({ block: "nearest", inline: "nearest" });

// A menu that is open closes when something else is clicked, or with Escape.
document.addEventListener("click", (e) => {
  for (const open of document.querySelectorAll("details.switch[open], details.confirm[open]")) {
    if (!open.contains(e.target)) open.open = false;
  }
});
document.addEventListener("toggle", (e) => { // what it asks is to be seen, at the end of a page too
  if (e.target.matches?.("details.confirm[open]")) e.target.lastElementChild.scrollIntoView({ block: "nearest" });
}, true);
document.addEventListener("keydown", (e) => {
  const open = e.key === "Escape" && document.activeElement?.closest("details.switch[open], details.confirm[open]");
  if (!open) return;
  open.open = false;
  open.querySelector("summary").focus();
});

// A part of a page that refreshes itself keeps what has been typed into it. htmx's own
// hx-preserve writes markup, which the content security policy forbids.
let typed = [];
document.addEventListener("htmx:beforeSwap", () => {
  typed = [...document.querySelectorAll("input[data-keep]")].map((input) => [input.id, input.value, input.selectionStart]);
});
document.addEventListener("htmx:afterSwap", () => {
  for (const [id, value, cursor] of typed) {
    const input = document.getElementById(id);
    if (!input || !value) continue;
    input.value = value;
    input.setSelectionRange(cursor, cursor);
  }
});

// It also holds still while it asks for a confirmation, and keeps the focus on its buttons.
let focused = null;
document.addEventListener("htmx:beforeSwap", (e) => {
  const part = e.detail.target;
  focused = null;
  if (!part.matches('[hx-trigger^="every"]')) return;
  if (part.querySelector("details.confirm[open]")) e.detail.shouldSwap = false;
  const button = document.activeElement;
  if (part.contains(button) && button.matches(".actions button, .actions summary")) focused = { part: part.id, label: button.textContent };
});
document.addEventListener("htmx:afterSwap", () => {
  if (!focused) return;
  const buttons = document.getElementById(focused.part)?.querySelectorAll(".actions button, .actions summary") ?? [];
  const same = [...buttons].filter((button) => button.textContent === focused.label);
  if (same.length === 1) same[0].focus({ preventScroll: true });
});

// Loading such a page again must not repeat the change that it answers.
const answered = document.querySelector("[data-reload-as]");
if (answered) history.replaceState(null, "", answered.dataset.reloadAs);

document.querySelector('[aria-invalid="true"]')?.focus();

// A field's error goes when its text changes.
document.addEventListener("input", (e) => {
  if (e.target.ariaInvalid !== "true") return;
  document.getElementById(e.target.getAttribute("aria-describedby"))?.remove();
  e.target.removeAttribute("aria-describedby");
  e.target.ariaInvalid = "false";
});

// An id follows the name that it is proposed from, until somebody types one.
for (const id of document.querySelectorAll("[data-propose]")) {
  const name = id.form.elements[id.dataset.propose];
  const proposal = () => name.value.toLowerCase().replaceAll("ß", "ss").normalize("NFKD").replace(/[\p{M}'’]/gu, "")
    .replace(/[^a-z0-9]+/g, "-").slice(0, id.maxLength).replace(/^-|-$/g, "");
  let proposed = proposal();
  name.addEventListener("input", () => {
    if (id.value === "" || id.value === proposed) id.value = proposal();
    proposed = proposal();
  });
}

// An id has no spaces.
document.addEventListener("input", (e) => {
  if (e.target.dataset.kind !== "id" || e.isComposing) return;
  const cursor = e.target.selectionStart;
  const text = e.inputType === "insertFromPaste" ? e.target.value.trim() : e.target.value;
  e.target.value = text.replaceAll(" ", "-");
  e.target.setSelectionRange(cursor, cursor);
});

// The server never sends a secret back. So such a form is sent from here, and its secrets are put into the answer.
document.addEventListener("submit", async (e) => {
  const form = e.target;
  if (!form.matches("[data-keep-secrets]")) return;
  e.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  const body = new URLSearchParams(new FormData(form, e.submitter));
  try {
    const response = await fetch(form.getAttribute("action"), { method: "POST", body });
    if (response.redirected) return location.assign(response.url);
    const main = window.parseAnswer(await response.text()).querySelector("main");
    for (const field of main.querySelectorAll('[data-keep-secrets] :is([type="password"], [data-secret])')) field.value = body.get(field.name);
    document.querySelector("main").replaceWith(main);
    htmx.process(main);
    document.dispatchEvent(new Event("form-answered"));
    const news = main.querySelector('[aria-invalid="true"]') ?? main.querySelector('[role="alert"], .done, [data-keep-secrets] ~ [role="status"]') ?? main;
    if (news.tabIndex < 0) news.tabIndex = -1; // that lets it take the focus
    news.focus();
  } catch {
    form.append(Object.assign(document.createElement("p"), { className: "warning", role: "alert", textContent: "The server does not answer." }));
  } finally {
    form.ariaBusy = null;
  }
});
