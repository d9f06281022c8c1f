// The nodes of a cluster: a card for each.

import { h, said } from "./dom.js";
import { icon } from "./icons.js";
import { clock, counted } from "./words.js";

/** @import { ClusterView } from "./answers.d.ts" */

/** @param {ClusterView} cluster */
export function members(cluster) {
  const { members, leader_id: leader, node_id: own, last_log_index: last, elections = [] } = cluster;
  const knows = members.some((each) => each.last_log_index !== null);
  const led = members.find((each) => each.id === leader);
  return h(
    "div",
    {},
    h(
      "ul",
      { class: "members" },
      ...members.map((member) => {
        const isAway = Boolean(member.away) || member.active === false;
        const behind = member.last_log_index === null ? null : Math.max(0, last - member.last_log_index);
        const state = isAway ? "does not answer" : member.id === leader ? "leads" : member.voter ? "follows" : "learns";
        return h(
          "li",
          { class: `member${isAway ? " away" : ""}${member.id === leader ? " leader" : ""}` },
          h(
            "h2",
            {},
            `Node ${member.id}`,
            member.id === leader ? icon("crown") : "",
            member.id === own ? h("small", {}, "this one") : "",
          ),
          h(
            "p",
            {},
            h("b", {}, state),
            behind === null || isAway ? "" : behind ? `, ${counted(behind, "entry")} behind` : ", up to date",
          ),
          h(
            "p",
            { class: "sub" },
            member.agrees === false
              ? h("b", { class: "warning" }, "remembers something else")
              : member.id === own || member.agrees
              ? member.digest_index ? "remembers the same" : "not compared yet"
              : "not compared yet",
          ),
          member.http_addr && member.id !== own
            ? h("a", { href: `http://${member.http_addr}/#/health` }, said(member.http_addr))
            : h("span", { class: "sub" }, member.http_addr ?? member.addr),
        );
      }),
    ),
    !knows && led?.http_addr
      ? h(
        "p",
        { class: "sub" },
        "How far the others are, the leader knows: ",
        h("a", { href: `http://${led.http_addr}/#/health` }, `node ${led.id}`),
      )
      : "",
    elections.length
      ? h(
        "p",
        { class: "sub" },
        "Elected: ",
        elections.slice(0, 4).map((each) => `node ${each.leader_id} at ${clock(each.at).split(", ")[1]}`).join(
          ", before that ",
        ),
      )
      : "",
  );
}
