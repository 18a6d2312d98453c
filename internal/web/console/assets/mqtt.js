// An MQTT 5 client over WebSocket, as much of it as a page needs: it subscribes with
// every QoS, publishes, and says why something was refused.

const CONNECT = 1, CONNACK = 2, PUBLISH = 3, PUBACK = 4, PUBREC = 5, PUBREL = 6, PUBCOMP = 7,
  SUBSCRIBE = 8, SUBACK = 9, UNSUBSCRIBE = 10, UNSUBACK = 11, PINGREQ = 12, DISCONNECT = 14;

const keepAlive = 60; // seconds
const patience = 20_000; // milliseconds that an answer may take
const encoder = new TextEncoder();
const decoder = new TextDecoder();

// lengths are those of the properties that are no text, by their identifier; 0: a text,
// -1: a variable byte integer, -2: two texts.
const lengths = { 0x01: 1, 0x02: 4, 0x0b: -1, 0x11: 4, 0x13: 2, 0x17: 1, 0x18: 4, 0x19: 1, 0x21: 2, 0x22: 2, 0x23: 2, 0x24: 1, 0x25: 1, 0x26: -2, 0x27: 4, 0x28: 1, 0x29: 1, 0x2a: 1 };
const reasonString = 0x1f;

function varint(n) {
  const out = [];
  do {
    out.push((n & 127) | (n > 127 ? 128 : 0));
    n >>>= 7;
  } while (n > 0);
  return out;
}

const uint16 = (n) => [n >> 8, n & 255];

function text(s) {
  const b = typeof s === "string" ? encoder.encode(s) : s;
  return [...uint16(b.length), ...b];
}

function join(parts) {
  const out = new Uint8Array(parts.reduce((n, p) => n + p.length, 0));
  let at = 0;
  for (const p of parts) {
    out.set(p, at);
    at += p.length;
  }
  return out;
}

function packet(type, flags, ...parts) {
  const body = join(parts);
  return join([[(type << 4) | flags, ...varint(body.length)], body]);
}

// A Reader reads the body of a packet.
class Reader {
  constructor(bytes) {
    this.bytes = bytes;
    this.at = 0;
  }
  get left() { return this.bytes.length - this.at; }
  take(n) {
    if (n > this.left) throw new Error("the server has sent a packet that is too short");
    this.at += n;
    return this.bytes.subarray(this.at - n, this.at);
  }
  byte() { return this.take(1)[0]; }
  uint16() { return this.byte() * 256 + this.byte(); }
  text() { return decoder.decode(this.take(this.uint16())); }
  varint() {
    let n = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const b = this.byte();
      n |= (b & 127) << shift;
      if (b < 128) return n;
    }
    throw new Error("the server has sent a length that is none");
  }
  // reason reads properties and returns the reason string, if there is one.
  reason() {
    if (this.left === 0) return "";
    const size = this.varint();
    const end = this.at + size;
    let found = "";
    while (this.at < end) {
      const id = this.varint();
      const length = lengths[id] ?? 0;
      if (length > 0) this.take(length);
      else if (length === -1) this.varint();
      else if (id === reasonString) found = this.text();
      else for (let i = length; i <= 0; i += 2) this.take(this.uint16());
    }
    return found;
  }
}

// A Refusal is an answer that says no, with its reason code.
export class Refusal extends Error {
  constructor(code, reason) {
    super(reason || `the server refused it with reason code 0x${code.toString(16)}`);
    this.code = code;
  }
}

// A Client is one connection. onMessage gets each message, and onEnd why it has ended.
export class Client {
  #socket;
  #rest = new Uint8Array(0);
  #waiting = new Map(); // "type identifier" → who waits for that answer
  #next = 0;
  #ping;
  #answers = null; // while packets are taken: what is sent when all are
  #ended = false;
  onMessage = () => {};
  onEnd = () => {};

  static connect(url, { client, username, password }) {
    const c = new Client();
    c.#socket = new WebSocket(url, "mqtt");
    c.#socket.binaryType = "arraybuffer";
    const accepted = c.#answer(CONNACK, 0);
    c.#socket.onopen = () => c.#send(packet(CONNECT, 0, text("MQTT"), [5, 0b1100_0010], uint16(keepAlive), [0], text(client), text(username), text(password)));
    c.#socket.onmessage = (e) => {
      try {
        c.#receive(new Uint8Array(e.data));
      } catch (err) {
        c.#end(err);
      }
    };
    c.#socket.onclose = () => c.#end(new Error("the connection was lost"));
    c.#ping = setInterval(() => c.#send(packet(PINGREQ, 0)), keepAlive * 500);
    return accepted.then(() => c);
  }

  async subscribe(filter, { qos, retainAsPublished = false }) {
    const id = this.#id(SUBACK);
    const answer = this.#answer(SUBACK, id);
    this.#send(packet(SUBSCRIBE, 2, uint16(id), [0], text(filter), [qos | (retainAsPublished ? 8 : 0)]));
    await answer;
  }

  async unsubscribe(filter) {
    const id = this.#id(UNSUBACK);
    const answer = this.#answer(UNSUBACK, id);
    this.#send(packet(UNSUBSCRIBE, 2, uint16(id), [0], text(filter)));
    await answer;
  }

  // publish returns when the server has the message; with QoS 0 nobody says so.
  async publish(topic, payload, { qos = 0, retain = false } = {}) {
    const flags = (qos << 1) | (retain ? 1 : 0);
    const bytes = encoder.encode(payload);
    if (qos === 0) return this.#send(packet(PUBLISH, flags, text(topic), [0], bytes));
    const type = qos === 1 ? PUBACK : PUBCOMP;
    const id = this.#id(type);
    const answer = this.#answer(type, id);
    this.#send(packet(PUBLISH, flags, text(topic), uint16(id), [0], bytes));
    await answer;
  }

  close() {
    if (this.#socket.readyState === WebSocket.OPEN) this.#send(packet(DISCONNECT, 0));
    this.#end(null);
  }

  #send(bytes) {
    if (this.#answers) this.#answers.push(bytes);
    else if (this.#socket.readyState === WebSocket.OPEN) this.#socket.send(bytes);
  }

  #id(type) {
    do this.#next = (this.#next % 65_535) + 1; while (this.#waiting.has(`${type} ${this.#next}`));
    return this.#next;
  }

  #answer(type, id) {
    return new Promise((resolve, reject) => {
      const key = `${type} ${id}`;
      const late = setTimeout(() => this.#end(new Error("the server does not answer")), patience);
      this.#waiting.set(key, (err) => {
        clearTimeout(late);
        this.#waiting.delete(key);
        if (err) reject(err);
        else resolve();
      });
    });
  }

  #settle(type, id, code, reason) {
    this.#waiting.get(`${type} ${id}`)?.(code >= 0x80 ? new Refusal(code, reason) : null);
  }

  #end(err) {
    if (this.#ended) return;
    this.#ended = true;
    clearInterval(this.#ping);
    this.#socket.onclose = null;
    this.#socket.close();
    for (const told of [...this.#waiting.values()]) told(err ?? new Error("the connection was closed"));
    this.onEnd(err);
  }

  // receive takes what has come, and answers all of it at once.
  #receive(bytes) {
    this.#answers = [];
    try {
      this.#take(bytes);
    } finally {
      const all = this.#answers;
      this.#answers = null;
      if (all.length > 0) this.#send(join(all));
    }
  }

  // take takes what has come, of which a packet may be a part or many.
  #take(bytes) {
    const all = this.#rest.length > 0 ? join([this.#rest, bytes]) : bytes;
    let at = 0;
    while (!this.#ended) {
      let size = 0;
      let head = 1;
      let more = true;
      for (; more && at + head < all.length; head += 1) {
        if (head > 4) throw new Error("the server has sent a length that is none");
        size += (all[at + head] & 127) * 128 ** (head - 1);
        more = all[at + head] > 127;
      }
      if (more || at + head + size > all.length) break;
      this.#handle(all[at] >> 4, all[at] & 15, new Reader(all.subarray(at + head, at + head + size)));
      at += head + size;
    }
    this.#rest = all.slice(at);
  }

  #handle(type, flags, r) {
    switch (type) {
      case CONNACK: {
        r.byte();
        const code = r.byte();
        return this.#settle(CONNACK, 0, code, r.reason());
      }
      case PUBLISH:
        return this.#message(flags, r);
      case PUBACK:
      case PUBREC:
      case PUBCOMP: {
        const id = r.uint16();
        const code = r.left > 0 ? r.byte() : 0;
        if (type !== PUBREC) return this.#settle(type, id, code, r.reason());
        if (code >= 0x80) return this.#settle(PUBCOMP, id, code, r.reason());
        return this.#send(packet(PUBREL, 2, uint16(id)));
      }
      case PUBREL:
        return this.#send(packet(PUBCOMP, 0, uint16(r.uint16())));
      case SUBACK:
      case UNSUBACK: {
        const id = r.uint16();
        const reason = r.reason();
        return this.#settle(type, id, r.byte(), reason);
      }
      case DISCONNECT: {
        const code = r.left > 0 ? r.byte() : 0;
        return this.#end(new Refusal(code, r.reason()));
      }
    }
  }

  #message(flags, r) {
    const qos = (flags >> 1) & 3;
    const topic = r.text();
    const id = qos > 0 ? r.uint16() : 0;
    r.reason();
    const payload = r.take(r.left).slice();
    if (qos === 1) this.#send(packet(PUBACK, 0, uint16(id)));
    if (qos === 2) this.#send(packet(PUBREC, 0, uint16(id)));
    this.onMessage({ topic, payload, qos, retain: (flags & 1) === 1 });
  }
}
