// The panel of the selected message.

/** @import { App } from "#app" */
/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
import { html } from "#dom";
import { duration } from "#format";
import { fateOf, messageRow, nodeLink, pagedList, timeLink, withLinks } from "#lists";
import { treePanel } from "#panel-tree";
import { MAX_NAMED_NODES } from "#run";

/** @type {Record<Message["link"], string>} */
const LINK_WORDS = {
  receipt: "",
  timeout: "this call timed out",
  retry: "the earlier attempt",
  value: "it brought the value",
  answer: "its call",
};

/**
 * @param {App} app
 * @param {Run} run
 * @param {Message} message
 */
export function messagePanel(app, run, message) {
  const { from, to, sent, arrives, lostAt, isAnswer, call, parent, link } = message;
  /** @param {Message} other */
  const plainRow = (other) => messageRow(app, run, other);
  /** @param {Message} other */
  const causeRow = (other) =>
    messageRow(app, run, other, { remark: other.packet === parent ? LINK_WORDS[link] : "" });
  const arrival =
    lostAt === "network"
      ? []
      : [", arrives at ", timeLink(app, arrives), `, after ${duration(arrives - sent)}`];
  const fate = fateOf(run, message);
  const answers = call >= 0 && !isAnswer ? run.messagesOfCall(call).filter((other) => other.isAnswer) : [];
  const noCause =
    parent > 0
      ? "It follows from a message that this page lacks."
      : `A timer of node ${from} sent it, or its start.`;
  return [
    html(
      "h2",
      {},
      html(
        "span",
        {},
        `${isAnswer ? "Answer" : call >= 0 ? "Call" : "Message"} from `,
        nodeLink(app, run, from),
        " to ",
        nodeLink(app, run, to),
      ),
    ),
    html("pre", { class: "content" }, withLinks(app, run, message.title, true)),
    html("p", { class: "fate" }, "Sent at ", timeLink(app, sent), arrival, fate ? `; ${fate}.` : "."),
    pagedList(app, "Its answer", answers, plainRow),
    pagedList(app, "Because of", run.causesOf(message), causeRow) ?? html("p", { class: "dim" }, noCause),
    pagedList(app, "It caused", run.effectsOf(message), plainRow, { isOpen: run.size <= MAX_NAMED_NODES }),
    ...(app.tree ? treePanel(app, app.tree, message) : []),
  ];
}
