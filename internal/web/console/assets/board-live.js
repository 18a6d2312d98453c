// Keeps a board current through the events of board_stream.go. A hidden page has no stream.
// While there is none to be had, as behind a proxy that buffers, it asks for the board every few seconds.
import { request } from "./merge.js";

const helloWithin = 10_000; // milliseconds
const silenceLimit = 35_000; // the server sends something every 15 seconds
const retryAfter = 2000;
const longestPause = 30_000;

// follow starts to update a board. view has what changes the page:
//   show(fresh, withPast)  merges a board; false means that it must be read again
//   live(), stale(since), clear(), refuse(why), upgraded()
export function follow(board, view) {
  let stream = null;
  let source = null; // of the stream
  let timer = 0; // notices silence or, without a stream, tries again
  let attempt = 0; // rises with each disconnect, which voids the answers that are under way
  let shownReadAt = 0; // by the server's clock
  let currentAt = Date.now(); // when the board was last known to be current
  let current = true;
  let refused = false;
  let assets = null;
  let again = 0;

  function after(pause, action) {
    clearTimeout(timer);
    timer = setTimeout(action, pause);
  }

  function disconnect() {
    attempt++;
    stream?.close();
    stream = null;
    clearTimeout(timer);
  }

  function stale() {
    current = false;
    view.stale(currentAt);
  }

  function refuse(why) {
    refused = true;
    disconnect();
    view.refuse(why);
  }

  function show(fresh, withPast, readAt) {
    if (readAt < shownReadAt) return;
    if (!view.show(fresh, withPast)) {
      clearTimeout(again);
      again = setTimeout(read, 1000);
      return;
    }
    shownReadAt = readAt;
    current = true;
    currentAt = Date.now();
    view.live();
  }

  // read asks for the board, and resolves to whether the server gave an answer of its own.
  async function read() {
    const asked = attempt;
    const { status, page, header } = await request(board.dataset.source);
    if (asked !== attempt || refused) return true;
    const fresh = status === 200 && page?.getElementById("board");
    const why = [401, 403, 404].includes(status) && page?.querySelector("#main p"); // not a proxy's 404 during a restart
    if (fresh) show(fresh, true, Number(header("Keepmq-Read-At")));
    else if (why) refuse(why.textContent);
    return Boolean(fresh || why);
  }

  async function recover() {
    disconnect();
    const [asked, started] = [attempt, performance.now()];
    shownReadAt = 0; // the next server may have another clock
    after(3000, stale);
    const answered = await read();
    if (asked !== attempt) return;
    if (!answered) stale();
    const pause = Math.max(retryAfter * (1 + Math.random()), 5 * (performance.now() - started));
    after(Math.min(pause, longestPause), connect);
  }

  function showEvent({ type, data, lastEventId }) {
    show(window.parseAnswer(data).getElementById("board"), type === "board", Number(lastEventId));
  }

  const handlers = {
    hello({ data }) {
      assets ??= data;
      if (data !== assets) view.upgraded();
    },
    alive() {
      if (current) currentAt = Date.now();
    },
    board: showEvent,
    latest: showEvent,
    stale,
    clear() {
      attempt++;
      shownReadAt = 0;
      view.clear();
    },
    bye: ({ data }) => refuse(JSON.parse(data)),
    error: recover,
  };

  function connect() {
    disconnect();
    if (document.hidden || refused) return;
    if (Date.now() - currentAt > silenceLimit) stale();
    shownReadAt = 0;
    source = board.dataset.source;
    stream = new EventSource(`${source}&live`);
    after(helloWithin, recover);
    for (const [name, handle] of Object.entries(handlers)) {
      stream.addEventListener(name, (event) => {
        after(silenceLimit, recover);
        handle(event);
      });
    }
  }

  document.addEventListener("visibilitychange", connect);
  addEventListener("pagehide", disconnect);
  addEventListener("pageshow", (event) => event.persisted && connect());
  board.addEventListener("board:refresh", () => {
    if (board.dataset.source !== source) connect();
    read();
  });
  view.live();
  connect();
}
