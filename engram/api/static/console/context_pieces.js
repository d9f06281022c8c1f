// Renders the items of a context, each with the reason why it is included.

import { h, userText } from "./dom.js";
import { findItemLoader } from "./editables.js";
import { linkToFile, renderForgetFile, renderPlace } from "./files.js";
import { renderMemoryActions } from "./memory_dialog.js";
import { linkTo } from "./router.js";
import { explainItem, findCandidate, isGuess, isStepList, renderScores } from "./explanations.js";
import { formatCount, formatDate, formatTime } from "./format.js";

/** @import { Context, Item } from "./answers.d.ts" */
/** @typedef {{ section: string, item: Item, text: string }} Piece */
/** @typedef {{ user: string | null, at: unknown }} View The user and the moment of a context. */
/** @typedef {{ name: string, heading: string, pieces: (Piece | HTMLElement)[] }} Section */

/**
 * @param {Context} context
 * @param {Section} section
 * @param {View} view
 */
export function renderSection(context, { name, heading, pieces }, view) {
  const [title, ...notices] = heading.split("\n");
  let previousReason = "";
  return h(
    "section",
    { class: `part ${name}` },
    h("h3", {}, title),
    notices.map((notice) => h("p", { class: "guess-notice" }, notice)),
    ...pieces.map((piece, position) => {
      if (!("item" in piece)) return piece;
      const { short, full } = explainItem(context, name, piece.item, position, pieces.length);
      const isSame = short === previousReason && !isGuess(piece.item); // other repeated reasons are shown once
      previousReason = short;
      return renderPiece(context, piece, isSame ? "" : short, full, view);
    }),
  );
}

/**
 * @param {Context} context
 * @param {Piece} piece
 * @param {string} short
 * @param {string} full
 * @param {View} view
 */
export function renderPiece(context, { section, item, text }, short, full, { user, at }) {
  const owner = item.shared_by;
  const isStored = item.index > 0; // the date is not, nor a request's system prompt
  const load = isStored && !isStepList(item) && findItemLoader(section, item, owner ?? user);
  const isMessage = ["memories", "conversation", "wishes", "profile"].includes(section);
  const timeText = `${isMessage ? "said" : "kept"} on ${formatDate(item.timestamp)}, ${formatTime(item.timestamp)}`;
  const candidate = section === "memories" ? findCandidate(context, item) : undefined;
  const source = linkTo(
    ["sessions", item.session_id],
    item.message_id ? { m: item.message_id } : { m: isMessage ? item.id : null, at: item.index },
  );
  return h(
    "details",
    { class: isGuess(item) ? "piece guess" : "piece", name: "piece" },
    h("summary", {}, userText(text, "text"), h("span", { class: "note" }, short)),
    h(
      "div",
      { class: "reason" },
      h("p", {}, full, item.masked && " [hidden] may be a password or code: it comes only if the user asks."),
      candidate?.reason === "match" ? renderScores(candidate.search) : "",
      h(
        "p",
        { class: "sub" },
        formatCount(item.tokens, "token"),
        isStored && [" · ", item.session_id ? h("a", { href: source }, timeText) : timeText],
        owner && [" · shared by ", h("a", { href: linkTo(["users", owner]) }, userText(owner))],
        item.file && [" · ", h("a", { href: linkToFile(item, at) }, renderPlace(item))],
      ),
      item.file && !at && renderForgetFile(item),
      load && renderMemoryActions(item.excerpt ?? "", load, item.role !== "tool"),
    ),
  );
}
