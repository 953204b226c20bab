// Reading again and again.

/** Calls update now, and again after each pause (milliseconds) while the page is in view, until the signal aborts. */
export async function poll(signal, pause, update) {
  while (!signal?.aborted) {
    if (!document.hidden) await update();
    await new Promise((resolve) => setTimeout(resolve, pause));
  }
}

/** Replaces the content of an element unless it stays the same, so that a selection lasts and screen readers repeat nothing. */
export function renew(element, ...children) {
  const next = element.cloneNode();
  next.append(...children.flat(Infinity).filter(Boolean));
  if (!next.isEqualNode(element)) element.replaceChildren(...next.childNodes);
}
