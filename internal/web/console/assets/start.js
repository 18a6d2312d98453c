// Waits for the first message of a device. Readings is text here, never markup.
const box = document.getElementById("first");
const state = document.getElementById("first-state");

// Loading the page again must not make the device again.
history.replaceState(null, "", box.dataset.address);

function say(kind, text) {
  state.dataset.state = kind;
  state.textContent = text;
}

function show(reading) {
  const fields = reading.note ? [{ name: "message", value: reading.note }] : reading.fields;
  document.getElementById("first-fields").replaceChildren(...fields.map(({ name, value }) => {
    const row = document.createElement("div");
    row.append(Object.assign(document.createElement("dt"), { textContent: name }), Object.assign(document.createElement("dd"), { textContent: String(value) }));
    return row;
  }));
  say("live", "It works: this just arrived");
  document.getElementById("first-next").hidden = false;
}

function listen() {
  const source = new EventSource(`/events?org=${encodeURIComponent(box.dataset.org)}`);
  source.addEventListener("readings", (e) => {
    const mine = JSON.parse(e.data).findLast((r) => r.source === box.dataset.source);
    if (mine) show(mine);
  });
  source.addEventListener("hello", () => { box.dataset.ready = ""; });
  source.addEventListener("bye", (e) => {
    if (JSON.parse(e.data) !== "signed-out") return; // the browser connects again by itself
    source.close();
    say("over", "You are signed out; reload the page");
  });
  source.addEventListener("error", () => {
    if (source.readyState === EventSource.CLOSED) setTimeout(listen, 1000);
  });
}

listen();
