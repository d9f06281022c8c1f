// An infinitely scrolling list: it loads the next page when its end becomes visible, and drops distant pages beyond `ROWS_MAX`.

import { afterPaint, h, setChildren } from "./dom.js";
import { ApiError } from "./api.js";

export const ROWS_MAX = 600;

/** Rendering a whole page in one frame would stall scrolling. */
const ROWS_PER_FRAME = 16;

/**
 * Return a list with its first page loaded.
 *
 * @template Row
 * @param {(cursor: string | null) => Promise<{ rows: Row[], next: string | null }>} load
 * @param {(row: Row) => HTMLElement} renderRow
 * @param {Node | string} empty Shown if the list is empty.
 */
export async function renderPagedList(load, renderRow, empty) {
  const rows = h("div", { "aria-busy": "true" });
  const start = h("div", { class: "end" });
  const end = h("div", { class: "end" });
  /** @type {(string | null)[]} The cursor of each page loaded so far, and of the next one. */
  const cursors = [null];
  /** @type {HTMLOListElement[]} The pages in the DOM, beginning with page number `firstPage`. */
  let pages = [];
  let firstPage = 0;
  let isLoading = true;
  /** @type {boolean | null} The direction requested during a load; true is backward. */
  let queuedDirection = null;

  const observer = new IntersectionObserver((entries) => {
    for (const { target } of entries.filter((entry) => entry.isIntersecting)) isLoading || loadMore(target === start);
  }, { rootMargin: "600px" });

  /** @param {boolean} value */
  function setLoading(value) {
    isLoading = value;
    value ? rows.setAttribute("aria-busy", "true") : rows.removeAttribute("aria-busy");
  }

  /** @param {boolean} isBackward */
  function hasMore(isBackward) {
    return isBackward ? firstPage > 0 : cursors[firstPage + pages.length] !== null;
  }

  /** @param {boolean} isBackward */
  async function loadPage(isBackward) {
    const pageNumber = isBackward ? firstPage - 1 : firstPage + pages.length;
    const loaded = await load(cursors[pageNumber]);
    if (isBackward && loaded.next !== cursors[pageNumber + 1]) { // the list has changed, so the loaded pages no longer follow this one
      rows.replaceChildren();
      pages = [];
    }
    while (pages.length > 1 && countRows(pages) + loaded.rows.length > ROWS_MAX) {
      preserveScroll(pages, () => dropPage(!isBackward));
    }
    const page = h("ol", { class: "rows" });
    isBackward ? rows.prepend(page) : rows.append(page);
    isBackward ? pages.unshift(page) : pages.push(page);
    firstPage = isBackward ? pageNumber : firstPage;
    cursors[pageNumber + 1] = loaded.next;
    const pendingRows = [...loaded.rows];
    renderNextRows(page, pendingRows, isBackward); // synchronously, so that a rendering error reaches the caller
    renderRemainingRows(page, pendingRows, isBackward);
  }

  /**
   * Render the next pending rows into a page.
   *
   * @param {HTMLOListElement} page
   * @param {Row[]} pendingRows
   * @param {boolean} isBackward
   */
  function renderNextRows(page, pendingRows, isBackward) {
    const elements = pendingRows.splice(isBackward ? -ROWS_PER_FRAME : 0, ROWS_PER_FRAME).map((row) =>
      h("li", {}, renderRow(row))
    );
    isBackward ? preserveScroll(pages, () => page.prepend(...elements)) : page.append(...elements);
  }

  /**
   * Render the rest of a page frame by frame, and then allow further loads.
   *
   * @param {HTMLOListElement} page
   * @param {Row[]} pendingRows
   * @param {boolean} isBackward
   */
  async function renderRemainingRows(page, pendingRows, isBackward) {
    while (pendingRows.length) {
      await afterPaint();
      renderNextRows(page, pendingRows, isBackward);
    }
    for (const [edge, isBefore] of /** @type {const} */ ([[start, true], [end, false]])) {
      const [label, key] = isBefore ? ["Back", "Home"] : ["More", "End"];
      setChildren(edge, [
        hasMore(isBefore) && h("button", { onclick: () => loadMore(isBefore), "data-key": key }, label),
      ]);
      observer.unobserve(edge);
      observer.observe(edge); // makes the observer report its visibility again
    }
    if (!firstPage && !countRows(pages) && !hasMore(false)) setChildren(end, [h("div", { class: "empty" }, empty)]);
    setLoading(false);
    const next = queuedDirection;
    queuedDirection = null;
    if (next !== null) loadMore(next);
  }

  /** @param {boolean} isFirst Whether to drop the first page or the last. */
  function dropPage(isFirst) {
    (isFirst ? pages.shift() : pages.pop())?.remove();
    firstPage += isFirst ? 1 : 0;
  }

  /** @param {boolean} isBackward */
  async function loadMore(isBackward) {
    if (isLoading) queuedDirection = isBackward;
    if (isLoading || !hasMore(isBackward)) return;
    setLoading(true);
    try {
      await loadPage(isBackward);
    } catch (error) {
      setLoading(false);
      if (error instanceof DOMException && error.name === "AbortError") return; // the page was left
      if (!(error instanceof ApiError)) throw error;
      setChildren(isBackward ? start : end, [
        `${error.message} `,
        h("button", { onclick: () => loadMore(isBackward) }, "Try again"),
      ]);
    }
  }

  await loadPage(false);
  return h("div", {}, start, rows, end);
}

/** @param {HTMLOListElement[]} pages */
function countRows(pages) {
  return pages.reduce((sum, page) => sum + page.childElementCount, 0);
}

/**
 * Change the pages of a list, keeping the first visible row at the same screen position.
 *
 * @param {HTMLOListElement[]} pages
 * @param {() => void} change
 */
function preserveScroll(pages, change) {
  const page = pages.find(isVisible);
  const anchor = page && [...page.children].find(isVisible);
  const anchorTop = anchor?.getBoundingClientRect().top ?? 0;
  change();
  if (anchor?.isConnected) scrollBy(0, anchor.getBoundingClientRect().top - anchorTop);
}

/** @param {Element} element */
function isVisible(element) {
  return element.getBoundingClientRect().bottom > 0;
}
