// The differences between two texts, by line.

const maxCells = 1 << 20; // of the table; beyond that, everything between the equal ends counts as changed
const context = 2; // equal lines that are shown around a change

// align compares two lists by their longest common subsequence.
function align(before, after) {
  const width = after.length + 1;
  const cells = (before.length + 1) * width;
  if (cells > maxCells) return [...before.map((text) => ["-", text]), ...after.map((text) => ["+", text])];
  const common = new Uint16Array(cells); // of before from i on, and after from j on
  for (let i = before.length - 1; i >= 0; i--) {
    for (let j = after.length - 1; j >= 0; j--) {
      const cell = i * width + j;
      common[cell] = before[i] === after[j] ? common[cell + width + 1] + 1 : Math.max(common[cell + width], common[cell + 1]);
    }
  }
  const lines = [];
  for (let i = 0, j = 0; i < before.length || j < after.length;) {
    const cell = i * width + j;
    if (before[i] === after[j]) {
      lines.push([" ", before[i++]]);
      j++;
    } else if (j === after.length || (i < before.length && common[cell + width] >= common[cell + 1])) {
      lines.push(["-", before[i++]]);
    } else {
      lines.push(["+", after[j++]]);
    }
  }
  return lines;
}

// diff returns all lines as [mark, text]. The mark is "-" for a removed line, "+" for an added one, or " ".
export function diff(beforeText, afterText) {
  const before = beforeText.split("\n");
  const after = afterText.split("\n");
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  while (head < shorter && before[head] === after[head]) head++;
  let tail = 0;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const equal = (lines) => lines.map((text) => [" ", text]);
  const middle = (lines) => lines.slice(head, lines.length - tail);
  return [...equal(after.slice(0, head)), ...align(middle(before), middle(after)), ...equal(after.slice(after.length - tail))];
}

// condense replaces each run of equal lines that is far from a change with one line marked "…".
export function condense(lines) {
  const out = [];
  lines.forEach((line, i) => {
    const nearChange = lines.slice(Math.max(0, i - context), i + context + 1).some(([mark]) => mark !== " ");
    if (nearChange) out.push(line);
    else if (out.at(-1)?.[0] !== "…") out.push(["…", ""]);
  });
  return out;
}
