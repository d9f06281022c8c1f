// The side panel of a conversation: what was known at a moment, and the token breakdown of its context.

import { renderForgetButton, renderPinForm } from "./actions.js";
import { compareWithTrace, fetchLastTrace, PROMPT_SETTINGS, recallToRoute } from "./answer_context.js";
import { ApiError, request } from "./api.js";
import { fetchContext } from "./context_request.js";
import { h, setChildren, userText } from "./dom.js";
import { findItemLoader } from "./editables.js";
import { renderCorrectIcon } from "./memory_dialog.js";
import { icon } from "./icons.js";
import { linkTo } from "./router.js";
import { buildKnowledgeRows } from "./statements.js";
import { formatCount, formatDate, formatDayAndTime, formatNumber, SECTION_LABELS, truncate } from "./format.js";

/** @import { Context, Item, KnowledgeView, MessageView, SessionView, SummaryList } from "./answers.d.ts" */

/**
 * @param {SessionView} session
 * @param {MessageView | undefined} message The moment; without one, now.
 * @param {AbortSignal} signal
 */
export async function renderKnowledgePanel(session, message, signal) {
  const id = session.session_id;
  const parameters = { as_of: message?.index, scope: session.user_id ? "user" : null, explain: true };
  const [context, modelInput] = await Promise.all([
    /** @type {Promise<Context>} */ (request(["sessions", id, "context"], { parameters, signal })),
    renderModelInput(id, message, signal).catch((error) => {
      if (error instanceof ApiError) return [h("p", { class: "warning" }, error.message)];
      throw error;
    }),
  ]);
  const facts = context.sections.filter(({ name }) => ["core", "knowledge", "profile"].includes(name))
    .flatMap(({ name, items }) => items.map((item) => ({ ...item, section: name })))
    .sort((a, b) => b.index - a.index);
  return [
    h("h2", {}, message ? `Known on ${formatDayAndTime(message.timestamp)}` : "Known now"),
    facts.length
      ? h("ul", { class: "known" }, ...facts.map((fact) => renderFactRow(session, fact, !message)))
      : h("p", { class: "empty" }, "No fact yet."),
    message ? "" : renderPinForm(["sessions", id]),
    renderLazyList("Statements of this session", "statements", () => loadStatementRows(id, message)),
    session.counts.summaries
      ? renderLazyList("Summaries of older messages", "", () => loadSummaryRows(id, message))
      : "",
    ...modelInput,
  ];
}

/**
 * Return the tokens of the last trace up to a moment; without one, those of a default prompt.
 *
 * @param {string} id
 * @param {MessageView | undefined} message
 * @param {AbortSignal} signal
 */
async function renderModelInput(id, message, signal) {
  const before = message?.role === "assistant" ? message.index : message && message.index + 1;
  const trace = await fetchLastTrace(id, before, signal);
  const query = new URLSearchParams({ ...PROMPT_SETTINGS, ...(message && { at: String(message.index) }) });
  const route = trace ? recallToRoute(trace) : { path: ["sessions", id, "context"], query };
  const context = await fetchContext({ route }, "", signal);
  const hasChanged = compareWithTrace(route, context)?.isSame === false;
  const tokens = h("b", {}, formatNumber(trace?.tokens ?? context.tokens));
  return [
    h("h2", {}, trace ? "The model got" : "A default prompt would have"),
    trace?.meant ? h("p", { class: "sub" }, "For “", userText(truncate(trace.meant)), "”") : "",
    h("p", { class: "figure" }, tokens, ` of ${formatNumber(context.max_tokens)} tokens`),
    hasChanged ? h("p", { class: "sub" }, "The same request gives another text now.") : renderTokenBreakdown(context),
    h("a", { class: "button", href: linkTo(route.path, route.query) }, "Read the text"),
  ];
}

/**
 * @param {SessionView} session
 * @param {Item & { section: string }} fact Without a session it is the user's.
 * @param {boolean} isNow
 */
function renderFactRow(session, fact, isNow) {
  const { id, session_id: sessionId, message_id: message, excerpt, index, timestamp, section } = fact;
  const [isStated, isNote] = [section === "knowledge", section === "profile"];
  const isOwn = sessionId === session.session_id;
  const owner = sessionId ? ["sessions", sessionId] : ["users", session.user_id ?? ""];
  const since = formatDate(timestamp);
  const source = isNote
    ? h("a", { href: linkTo(owner, { m: message }) }, `noted from a message of ${since}`)
    : isOwn
    ? `learned here, ${since}`
    : sessionId
    ? h("a", { href: linkTo(owner, { at: index }) }, `${since}, in another session`)
    : h("a", { href: linkTo(owner) }, `since ${since}, known of `, userText(session.user_id));
  const plain = (excerpt ?? "").replace(/ \(since [\d-]+\)$/, ""); // the date is shown below it
  const text = isStated ? plain.charAt(0).toUpperCase() + plain.slice(1) : excerpt ?? "";
  const load = isNow && !isStated && findItemLoader(section, fact, session.user_id);
  return h(
    "li",
    { class: isOwn ? "own" : null },
    icon("fact"),
    h("span", {}, userText(text), h("small", {}, source)),
    load ? renderCorrectIcon(text, load) : "",
    load ? renderForgetButton([[...owner, isNote ? "notes" : "core-memory", id]], text) : "",
  );
}

/**
 * Return a list that loads only when it is expanded, because that is expensive for a long conversation.
 *
 * @param {string} title
 * @param {string} className
 * @param {() => Promise<HTMLElement[]>} load
 */
function renderLazyList(title, className, load) {
  const list = h("ul", { class: className });
  const ontoggle = async () => {
    if (!list.childElementCount) setChildren(list, await load().catch((error) => [h("li", {}, error.message)]));
  };
  return h("details", { class: "lazy-list", ontoggle }, h("summary", {}, title), list);
}

/**
 * @param {string} id
 * @param {MessageView | undefined} message
 */
async function loadStatementRows(id, message) {
  const parameters = { as_of: message?.index, history: true };
  const { edges } = /** @type {KnowledgeView} */ (await request(["sessions", id, "knowledge"], { parameters }));
  const rows = buildKnowledgeRows(["sessions", id], [], edges, message ? Date.now() : Infinity).slice(0, 200);
  return rows.length ? rows.map((row) => row.render()) : [h("li", { class: "empty" }, "No statements.")];
}

/**
 * @param {string} id
 * @param {MessageView | undefined} message
 */
async function loadSummaryRows(id, message) {
  const parameters = { as_of: message?.index, order: "desc", limit: 20 };
  const page = /** @type {SummaryList} */ (await request(["sessions", id, "summaries"], { parameters }));
  return page.summaries.map(({ consumed_count: count, first_timestamp: first, last_timestamp: last, text }) =>
    h(
      "li",
      {},
      h("small", {}, `${formatCount(count, "message")}, ${formatDate(first)} to ${formatDate(last)}`),
      userText(text, "text"),
    )
  );
}

/**
 * Return a stacked bar of the tokens in each section of a context, with a legend.
 *
 * @param {Context} context
 * @param {number} [scale] The tokens that the full width represents, when two bars are compared.
 */
export function renderTokenBreakdown(context, scale) {
  const sections = listTokenShares(context).filter((section) => section.tokens);
  const totalTokens = sections.reduce((sum, section) => sum + section.tokens, 0);
  const renderSegment = (/** @type {string} */ name, /** @type {number} */ share) => {
    const element = h("i", { class: `part ${name}` });
    element.style.flexGrow = String(share);
    return element;
  };
  return h(
    "div",
    { class: "composition" },
    h(
      "div",
      { class: "stack", "aria-hidden": "true" },
      ...sections.map((section) => renderSegment(section.name, section.tokens / totalTokens)),
      scale && totalTokens < scale ? renderSegment("room", (scale - totalTokens) / totalTokens) : "",
    ),
    h(
      "ul",
      {},
      sections.length ? h("li", {}, "Tokens:") : "",
      ...sections.map((section) =>
        h(
          "li",
          {},
          h("i", { class: `part ${section.name}` }),
          section.label,
          " ",
          h("b", {}, formatNumber(section.tokens)),
        )
      ),
    ),
  );
}

/**
 * Return the tokens by section. The API counts a prompt's system message and the tags of its memory as conversation.
 *
 * @param {Context} context
 * @returns {{ name: string, label: string, tokens: number }[]}
 */
function listTokenShares(context) {
  return context.sections.flatMap(({ name, tokens, items }) => {
    if (name !== "conversation" || !context.arguments) return [{ name, label: SECTION_LABELS[name], tokens }];
    const end = items.findIndex((item) => item.role !== "system");
    const systemTokens = items.slice(0, end < 0 ? undefined : end).reduce((sum, item) => sum + item.tokens, 0);
    const lookUpTokens = (context.look_ups ?? []).reduce((sum, lookUp) => sum + lookUp.tokens, 0);
    return [
      { name: "system", label: "system prompt", tokens: systemTokens },
      { name, label: "conversation and framing", tokens: tokens - systemTokens - lookUpTokens },
      { name: "look-ups", label: "look-ups", tokens: lookUpTokens },
    ];
  });
}
