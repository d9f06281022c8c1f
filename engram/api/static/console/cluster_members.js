// The nodes of a cluster: a card for each.

import { h, userText } from "./dom.js";
import { icon } from "./icons.js";
import { formatCount, formatDateTime } from "./format.js";

/** @import { ClusterView } from "./answers.d.ts" */

/** @param {ClusterView} cluster */
export function renderMembers(cluster) {
  const { members, leader_id: leaderId, node_id: ownId, last_log_index: lastIndex, elections = [] } = cluster;
  const hasProgress = members.some((member) => member.last_log_index !== null);
  const leader = members.find((member) => member.id === leaderId);
  return h(
    "div",
    {},
    h(
      "ul",
      { class: "members" },
      ...members.map((member) => {
        const isUnreachable = Boolean(member.away) || member.active === false;
        const lag = member.last_log_index === null ? null : Math.max(0, lastIndex - member.last_log_index);
        const state = isUnreachable
          ? "does not answer"
          : member.id === leaderId
          ? "leads"
          : member.voter
          ? "follows"
          : "learns";
        return h(
          "li",
          { class: `member${isUnreachable ? " away" : ""}${member.id === leaderId ? " leader" : ""}` },
          h(
            "h2",
            {},
            `Node ${member.id}`,
            member.id === leaderId ? icon("crown") : "",
            member.id === ownId ? h("small", {}, "this one") : "",
          ),
          h(
            "p",
            {},
            h("b", {}, state),
            lag === null || isUnreachable ? "" : lag ? `, ${formatCount(lag, "entry")} behind` : ", up to date",
          ),
          h(
            "p",
            { class: "sub" },
            member.agrees === false
              ? h("b", { class: "warning" }, "remembers something else")
              : member.id === ownId || member.agrees
              ? member.digest_index ? "remembers the same" : "not compared yet"
              : "not compared yet",
          ),
          member.http_addr && member.id !== ownId
            ? h("a", { href: `http://${member.http_addr}/#/health` }, userText(member.http_addr))
            : h("span", { class: "sub" }, member.http_addr ?? member.addr),
        );
      }),
    ),
    !hasProgress && leader?.http_addr
      ? h(
        "p",
        { class: "sub" },
        "How far the others are, the leader knows: ",
        h("a", { href: `http://${leader.http_addr}/#/health` }, `node ${leader.id}`),
      )
      : "",
    elections.length
      ? h(
        "p",
        { class: "sub" },
        "Elected: ",
        elections.slice(0, 4).map((member) => `node ${member.leader_id} at ${formatDateTime(member.at).split(", ")[1]}`)
          .join(
            ", before that ",
          ),
      )
      : "",
  );
}
