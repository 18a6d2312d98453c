// Reads MQTT payloads for people: JSON, text or bytes. size is the payload's real length, of
// which bytes may be only the start.

const maxFields = 100; // of one payload
const maxDepth = 8;
const whole = new Intl.NumberFormat();

// text returns the payload as text, or null if it is binary. A cut may split a character.
function text(bytes, size) {
  try {
    const decoded = new TextDecoder("utf-8", { fatal: true }).decode(bytes, { stream: bytes.length < size });
    return /[\u0000-\u0008\u000e-\u001f]/.test(decoded) ? null : decoded;
  } catch {
    return null;
  }
}

function hexDump(bytes) {
  const lines = [];
  for (let i = 0; i < bytes.length; i += 16) {
    const row = [...bytes.subarray(i, i + 16)];
    const hex = row.map((b) => b.toString(16).padStart(2, "0")).join(" ");
    const letters = row.map((b) => (b > 31 && b < 127 ? String.fromCharCode(b) : ".")).join("");
    lines.push(`${i.toString(16).padStart(4, "0")}  ${hex.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

// indent lays JSON out without rounding its numbers. A browser that cannot do that shows it as it came.
function indent(json) {
  if (!JSON.rawJSON) return json;
  try {
    const keepDigits = (_, value, { source }) => (typeof value === "number" ? JSON.rawJSON(source) : value);
    return JSON.stringify(JSON.parse(json, keepDigits), null, 2);
  } catch {
    return json;
  }
}

// preview returns a payload in one line.
export function preview(bytes, size = bytes.length) {
  if (size === 0) return "empty";
  const start = text(bytes.subarray(0, 200), size);
  if (start === null) return `${whole.format(size)} bytes`;
  return size > Math.min(200, bytes.length) ? `${start}…` : start;
}

// describe returns up to limit bytes of a payload, and says so if there are more.
export function describe(bytes, limit, size = bytes.length) {
  const shown = bytes.subarray(0, limit);
  const decoded = text(shown, size);
  if (shown.length === size) return decoded === null ? hexDump(shown) : indent(decoded);
  return `${decoded ?? hexDump(shown)}\n… the first ${whole.format(shown.length)} of ${whole.format(size)} bytes`;
}

// editable returns a payload as text if a text field would give the same bytes back, and otherwise null.
export function editable(bytes, size) {
  const decoded = text(bytes, size);
  if (decoded === null || decoded.includes("\r")) return null;
  return new TextEncoder().encode(decoded).length === size ? decoded : null;
}

const switches = new Map([["on", 1], ["off", 0], ["true", 1], ["false", 0]]);

// toNumber returns what a value is on a plot, or undefined. Many devices quote their numbers.
function toNumber(value) {
  const word = String(value).trim().toLowerCase();
  if (switches.has(word)) return switches.get(word);
  const number = /^[-+]?(\d+(\.\d*)?|\.\d+)(e[-+]?\d+)?$/.test(word) ? Number(word) : NaN;
  return Number.isFinite(number) ? number : undefined;
}

// parse returns the JSON value of a payload with numbers as they were written, or else its text.
function parse(bytes) {
  const decoded = text(bytes, bytes.length);
  try {
    return JSON.parse(decoded, (_, value, context) => (typeof value === "number" ? context?.source ?? value : value));
  } catch {
    return decoded;
  }
}

// numbers lists what can be plotted of a whole payload. A path is a list of keys, because a
// key may itself contain dots; it is empty where the payload is a bare number.
export function numbers(bytes) {
  const found = [];
  const visit = (value, path) => {
    if (value === null || path.length > maxDepth || found.length === maxFields) return;
    if (typeof value === "object") {
      for (const [key, member] of Object.entries(value)) visit(member, [...path, key]);
    } else if (toNumber(value) !== undefined) {
      found.push({ path, text: String(value) });
    }
  };
  visit(parse(bytes), []);
  return found;
}

// numberAt returns the number at a path of a whole payload, or undefined.
export function numberAt(bytes, path) {
  const value = path.reduce((parent, key) => (typeof parent === "object" ? parent?.[key] : undefined), parse(bytes));
  return typeof value === "object" ? undefined : toNumber(value);
}
