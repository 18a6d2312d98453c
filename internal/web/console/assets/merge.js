// Asks the server for a part of a page again, and merges it into the one that is shown, so that
// the focus, selections and scroll positions stay. No text is ever taken for markup here:
// the browser parses the answer itself.

// request resolves to the status, the parsed answer and its header. Status 0 means that the server was not reached.
export function request(address, form) {
  return new Promise((resolve) => {
    const xhr = new XMLHttpRequest();
    xhr.open(form ? "POST" : "GET", address);
    xhr.responseType = "document";
    xhr.timeout = 60_000;
    xhr.onloadend = () => resolve({ status: xhr.status, page: xhr.response, header: (name) => xhr.getResponseHeader(name) });
    xhr.send(form);
  });
}

// merge makes shown equal to fresh. It leaves the elements that match the selector skip as they are,
// and the children of those with data-own.
export function merge(shown, fresh, skip) {
  if (skip && fresh.matches(skip) && shown.matches(skip)) return;
  if (shown.matches("details.fold")) fresh.open = shown.open; // the person decides that
  for (const { name } of [...shown.attributes]) {
    if (!fresh.hasAttribute(name)) shown.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  }
  if (fresh.hasAttribute("data-own")) return;
  const { value, checked } = fresh;
  mergeChildren(shown, fresh, skip);
  const beingTyped = shown === document.activeElement && !shown.matches("select, [data-on-change]");
  if (shown.matches("input, select, textarea") && !beingTyped) Object.assign(shown, { value, checked });
}

function mergeChildren(shown, fresh, skip) {
  const old = [...shown.childNodes];
  const children = [...fresh.childNodes];
  children.forEach((child, i) => {
    if (!old[i]) shown.append(child);
    else if (old[i].nodeName !== child.nodeName || old[i].classList?.[0] !== child.classList?.[0]) old[i].replaceWith(child);
    else if (child instanceof Element) merge(old[i], child, skip);
    else if (old[i].data !== child.data) old[i].data = child.data;
  });
  for (const extra of old.slice(children.length)) extra.remove();
}
