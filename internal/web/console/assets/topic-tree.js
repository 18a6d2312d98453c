// The topics that a page has seen, as a tree with counts, rates and the latest messages.
// Its memory is bounded whatever clients send, and it counts what it leaves out.

export const limits = {
  topics: 100_000,
  levels: 500_000, // nodes of the tree
  names: 16 << 20, // characters of all topic names
  payloads: 64 << 20, // bytes of all latest and retained messages
  history: 16 << 20, // bytes of all earlier messages
  watched: 8 << 20, // bytes beyond that for the watched topic, so that a full page still has its messages
};

const previewBytes = 64; // of a payload that is over the limit
const historyLength = 60; // earlier messages of a topic, so that a new plot does not start empty
const watchedLength = 499; // earlier messages of the watched topic
const historyOverhead = 200; // bytes that such a message takes beside its payload
const rateWindow = 30_000; // milliseconds

const cost = (message) => message.size + historyOverhead;

class Level {
  children = null; // name → Level
  topic = null; // the whole name, if a message came on this level itself
  topics = 0; // here and below, as is messages
  messages = 0;
  own = 0; // messages on this level itself
  last = null; // { bytes, size, time, number }, as is retained
  retained = null;
  history = null;

  // The rate comes from the messages of this window and of the one before.
  window = 0;
  inWindow = 0;
  inPrevious = 0;

  constructor(name) {
    this.name = name;
  }

  advance(window) {
    if (window === this.window) return;
    this.inPrevious = window === this.window + 1 ? this.inWindow : 0;
    this.inWindow = 0;
    this.window = window;
  }
}

export class TopicTree {
  root = new Level("");
  byName = new Map(); // topic → Level
  ignored = 0; // messages on topics for which there was no room

  #watched = null; // the Level whose messages are kept whole in any case
  #started;
  #used = { levels: 0, names: 0, payloads: 0, history: 0 };

  constructor(now) {
    this.#started = now;
  }

  // add records a message, and returns its Level, or null if there is no room for its topic.
  add({ topic, payload, retain }, now) {
    const names = topic.split("/");
    const isNew = !this.byName.has(topic);
    if (isNew && !this.#hasRoom(topic, names)) {
      this.ignored += 1;
      return null;
    }
    const stored = isNew && retain; // sent on subscribing, so it is no traffic
    const window = this.#window(now);
    let level = this.root;
    for (let depth = 0; ; depth++) {
      level.messages += 1;
      level.topics += isNew ? 1 : 0;
      level.advance(window);
      level.inWindow += stored ? 0 : 1;
      if (depth === names.length) break;
      level = this.#child(level, names[depth]);
    }
    if (isNew) {
      level.topic = topic;
      this.byName.set(topic, level);
      this.#used.names += topic.length;
    }
    level.own += 1;
    this.#keep(level, payload, retain, now);
    return level;
  }

  // watch keeps more of a level's messages. The level that was watched before gives that room back.
  watch(level) {
    const earlier = level === this.#watched ? null : this.#watched?.history;
    while (earlier?.length > 0 && this.#used.history > limits.history) this.#used.history -= cost(earlier.shift());
    this.#watched = level;
  }

  // rate returns the messages a second on a level and below it, over the last 30 to 60 seconds.
  rate(level, now) {
    const window = this.#window(now);
    level.advance(window);
    const span = now - this.#started - Math.max(0, window - 1) * rateWindow;
    return (level.inWindow + level.inPrevious) / Math.max(1, span / 1000);
  }

  #window(now) {
    return Math.floor((now - this.#started) / rateWindow);
  }

  #hasRoom(topic, names) {
    return this.byName.size < limits.topics && this.#used.levels + names.length <= limits.levels && this.#used.names + topic.length <= limits.names;
  }

  #child(parent, name) {
    parent.children ??= new Map();
    let child = parent.children.get(name);
    if (!child) {
      child = new Level(name);
      parent.children.set(name, child);
      this.#used.levels += 1;
    }
    return child;
  }

  #keep(level, payload, retain, time) {
    const held = () => (level.last?.bytes.length ?? 0) + (level.retained !== level.last ? level.retained?.bytes.length ?? 0 : 0);
    const before = held();
    const fits = level === this.#watched || this.#used.payloads - before + payload.length <= limits.payloads;
    this.#remember(level);
    level.last = { bytes: fits ? payload : payload.slice(0, previewBytes), size: payload.length, time, number: level.own };
    if (retain) level.retained = payload.length > 0 ? level.last : null; // an empty one deletes it
    this.#used.payloads += held() - before;
  }

  // remember moves the latest message to the history, if it is whole and there is room.
  #remember(level) {
    const message = level.last;
    if (!message || message.bytes.length < message.size) return;
    const watched = level === this.#watched;
    const full = () => this.#used.history + cost(message) > limits.history + (watched ? limits.watched : 0);
    while (level.history?.length >= (watched ? watchedLength : historyLength) || (level.history?.length > 0 && full())) {
      this.#used.history -= cost(level.history.shift());
    }
    if (full()) return;
    (level.history ??= []).push(message);
    this.#used.history += cost(message);
  }
}

// first returns the first n items in the order of compare, without sorting all of them.
export function first(items, n, compare) {
  let kept = [];
  let cutoff;
  for (const item of items) {
    if (cutoff !== undefined && compare(item, cutoff) >= 0) continue;
    kept.push(item);
    if (kept.length === 2 * n) {
      kept = kept.sort(compare).slice(0, n);
      cutoff = kept.at(-1);
    }
  }
  return kept.sort(compare).slice(0, n);
}
