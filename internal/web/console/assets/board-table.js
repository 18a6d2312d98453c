// Sorts the rows of a table panel by the column whose heading was clicked, and again after each update.

const orders = new WeakMap(); // table → { column, sign }
const byName = new Intl.Collator("en", { numeric: true });

function sort(table) {
  if (!orders.has(table)) return;
  const { column, sign } = orders.get(table);
  const headings = [...table.tHead.rows[0].cells];
  if (column >= headings.length) return;
  for (const heading of headings) heading.ariaSort = null;
  headings[column].ariaSort = sign > 0 ? "ascending" : "descending";
  const numberOf = (row) => Number(row.cells[column].dataset.number || Number.NaN);
  const textOf = (row) => row.cells[column].textContent;
  // What is no number comes last, in either direction.
  const compare = (a, b) =>
    Number.isNaN(numberOf(a)) - Number.isNaN(numberOf(b)) || sign * (numberOf(a) - numberOf(b) || byName.compare(textOf(a), textOf(b)));
  const [body] = table.tBodies;
  const { scrollTop } = table.parentElement;
  body.append(...[...body.rows].sort(compare));
  table.parentElement.scrollTop = scrollTop;
}

export function sortTables(board) {
  board.querySelectorAll(".rows table").forEach(sort);
}

document.addEventListener("click", ({ target }) => {
  const heading = target.closest(".rows thead button")?.parentElement;
  if (!heading) return;
  const table = heading.closest("table");
  const firstSign = heading.matches(".number") ? -1 : 1;
  orders.set(table, { column: heading.cellIndex, sign: heading.ariaSort ? -orders.get(table).sign : firstSign });
  sort(table);
});
