// Adds to a trace what the server sees. Everything that a client has said is text here.

const most = 1000; // lines on the page
const list = document.getElementById("sights");
const state = document.getElementById("state");
const pause = document.getElementById("pause");
const line = document.getElementById("sight").content.firstElementChild;

let last = Number(list.dataset.last);
let waiting = null; // while it is paused: what has come since

function say(kind, text) {
  state.dataset.state = kind;
  state.textContent = text;
}

function element(sight) {
  const li = line.cloneNode(true);
  li.dataset.way = sight.way;
  li.toggleAttribute("data-refused", sight.refused);
  const time = li.querySelector("time");
  time.dateTime = sight.iso;
  time.textContent = sight.time;
  li.querySelector(".way").textContent = sight.words;
  li.querySelector("strong").textContent = sight.what;
  li.querySelector("code").textContent = sight.topic;
  li.querySelector(".what .dim").textContent = sight.short;
  const facts = li.querySelector("dl");
  for (const [name, value] of sight.facts) {
    const dt = document.createElement("dt");
    const dd = document.createElement("dd");
    dt.textContent = name;
    dd.textContent = value;
    facts.append(dt, dd);
  }
  const payload = li.querySelector("pre");
  payload.textContent = sight.payload;
  payload.hidden = sight.payload === "";
  return li;
}

// add shows what has come, and stays at the end for who reads there.
function add(sights) {
  const end = document.documentElement;
  const there = end.scrollHeight - end.scrollTop - end.clientHeight < 60;
  document.getElementById("nothing").hidden = true;
  list.append(...sights.slice(-most).map(element));
  while (list.childElementCount > most) list.firstElementChild.remove();
  if (there) end.scrollTop = end.scrollHeight;
}

function live() {
  say("live", waiting ? `Paused; ${waiting.length} more` : "Live");
}

pause.hidden = false;
pause.addEventListener("click", () => {
  const before = waiting;
  waiting = waiting ? null : [];
  pause.textContent = waiting ? "Continue" : "Pause";
  if (before) add(before);
  live();
});

function listen() {
  const source = new EventSource(`${list.dataset.events}&after=${last}`);
  source.addEventListener("hello", live);
  source.addEventListener("sights", (e) => {
    const sights = JSON.parse(e.data);
    last = sights.at(-1).number;
    if (!waiting) return add(sights);
    waiting = waiting.concat(sights).slice(-most);
    live();
  });
  source.addEventListener("over", () => {
    source.close();
    say("", "Ended");
  });
  source.addEventListener("bye", (e) => {
    if (JSON.parse(e.data) !== "signed-out") return; // the browser connects again by itself
    source.close();
    say("over", "You have lost access to this page; reload it");
  });
  source.addEventListener("error", () => {
    say("wait", "Connection lost; trying again");
    if (source.readyState === EventSource.CLOSED) setTimeout(listen, 3000);
  });
}

say("wait", "Connecting");
listen();
