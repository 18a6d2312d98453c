// The index is taller than the window: scroll it so that the current page shows.
const side = document.getElementById("side");
const here = side.querySelector("[aria-current]");
if (here && here.offsetTop + here.offsetHeight > side.clientHeight) side.scrollTop = here.offsetTop - side.clientHeight / 2;
