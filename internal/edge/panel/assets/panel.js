// Shows /status once a second. Everything from the device goes in as text.
const $ = (selector) => document.querySelector(selector);
const unreachable = "The agent does not answer. The values below are old.";

function when(time) {
  const t = new Date(time);
  return t.toDateString() === new Date().toDateString() ? t.toLocaleTimeString() : t.toLocaleString();
}

// Each row is whether it is bad, its heading, and its cells.
function fill(section, rows = []) {
  $(section).hidden = rows.length === 0;
  $(`${section} tbody`).replaceChildren(...rows.map(([bad, ...cells]) => {
    const row = document.createElement("tr");
    row.classList.toggle("bad", Boolean(bad));
    cells.forEach((text, i) => row.appendChild(document.createElement(i ? "td" : "th")).append(text));
    return row;
  }));
}

function show(s) {
  const up = s.uplink;
  const mib = (bytes) => (bytes / 2 ** 20).toFixed(1);
  $("h1").textContent = document.title = s.device;
  fill("#link", [
    [!up.connected, "Server", `${up.connected ? "Connected" : "Not connected"} since ${when(up.since)}`],
    up.error && [true, "Reason", up.error],
    [false, "Readings waiting", up.waiting],
    [false, "Spool", `${mib(up.spool_bytes)} of ${mib(up.spool_limit)} MiB`],
    [false, "Configuration", s.trying ? `Version ${s.trying.number}, on trial` : s.running ? `Version ${s.running.number}` : "None"],
    s.failed && [true, "Rolled back", `Version ${s.failed.number}: ${s.reason}`],
    [false, "Remote access", s.allow ? `${s.tunnels} open; allowed to ${s.allow.join(", ")}` : "Off"],
    [false, "Agent", s.agent],
  ].filter(Boolean));
  fill("#problems", s.problems?.map((p) => [true, `${p.source}${p.point ? "." + p.point : ""} (${p.place})`, p.problem]));
  fill("#gaps", s.gaps?.map((g) => [false, `${when(g.from)} to ${when(g.to)}`, `${g.readings || "unknown"}, ${g.reason}`]));
  fill("#values", s.values?.map((v) => [v.bad, v.channel, `${v.value} ${v.unit ?? ""}${v.bad ? " (bad)" : ""}`, when(v.time)]));
}

async function refresh() {
  try {
    const answer = await fetch("/status", { signal: AbortSignal.timeout(10000) });
    if (answer.ok) show(await answer.json());
    if (answer.ok || $("#notice").textContent === unreachable) $("#notice").textContent = "";
    $("form").hidden = answer.ok;
    $("#status").hidden = $("#sign-out").hidden = !answer.ok;
  } catch {
    $("#notice").textContent = unreachable;
  }
}

async function post(path, body) {
  $("#notice").textContent = await fetch(path, { method: "POST", body }).then((answer) => answer.text(), () => unreachable);
  await refresh();
}

$("form").addEventListener("submit", (event) => {
  event.preventDefault();
  post("/sign-in", new URLSearchParams(new FormData(event.target)));
  event.target.reset();
});
$("#sign-out").addEventListener("click", () => post("/sign-out"));

(async function poll() {
  if ($("form").hidden && !document.hidden) await refresh();
  setTimeout(poll, 1000);
})();
