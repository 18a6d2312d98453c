// Opens the folds of a form when something in them has to be seen. Forms work without it.

function unfold(element) {
  for (let fold = element?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
}

// A browser cannot show its complaint about a folded field, and would refuse the form without a word.
document.addEventListener("invalid", (e) => unfold(e.target), true);

// Not every browser opens the fold that an address points into.
const unfoldTarget = () => unfold(document.getElementById(location.hash.slice(1)));
addEventListener("hashchange", unfoldTarget);
unfoldTarget();

// Whoever presses an Add button can type at once.
document.addEventListener("click", (e) => {
  const fold = e.target.closest("details.add > summary")?.parentElement;
  if (!fold || fold.open) return;
  e.preventDefault();
  fold.open = true;
  fold.querySelector("input:not([type=hidden]), select, textarea")?.focus();
});
