// The operations of a violated history, as a bar for each from its call to its answer. The axis shows the order of these
// events instead of their times, because the verdict depends on that order, and most operations are too short to see.

/** @import { App } from "#app" */
/** @import { HistoryData, OperationData } from "#data" */
import { html } from "#dom";
import { counted, seconds } from "#format";

/**
 * The ends of each operation's bar, from 0 to 1. An operation without an answer reaches past all others.
 * @param {OperationData[]} operations
 * @returns {[number, number][]}
 */
export function placeBars(operations) {
  const ends = operations.map(({ called, answered }) => [called.order, answered?.order ?? Infinity]);
  const orders = [...new Set(ends.flat())].sort((a, b) => a - b);
  /** @param {number} order */
  const place = (order) => orders.indexOf(order) / (orders.length - 1);
  return ends.map(([from, to]) => [place(from), place(to)]);
}

/**
 * @param {App} app
 * @param {OperationData} operation
 * @param {[number, number]} bar
 */
function operationRow(app, { node, text, called, answered, isConflicting }, [left, right]) {
  const until = answered ? `to ${seconds(answered.at, 6)}` : "without an answer";
  const bar = html("span", {
    class: answered ? "bar" : "bar unanswered",
    style: `margin-left: ${100 * left}%; width: ${100 * (right - left)}%`,
  });
  const button = html(
    "button",
    {
      title: `Node ${node}: ${text}, from ${seconds(called.at, 6)} ${until}`,
      onclick: () => app.seek((answered ?? called).at),
    },
    html("span", { class: "dim" }, seconds(called.at)),
    html("code", {}, `[${node}] ${text}`),
    html("span", { class: "track" }, bar),
  );
  return html("li", { class: isConflicting && "conflicting" }, button);
}

export class Timeline {
  /**
   * @param {App} app
   * @param {HistoryData} history
   * @param {string | null} branch The title of its run, if the page has several.
   */
  constructor(app, { name, total, operations }, branch) {
    this.app = app;
    this.operations = operations;
    const bars = placeBars(operations);
    this.rows = operations.map((operation, index) => operationRow(app, operation, bars[index]));
    const shown = operations.length < total ? `${operations.length} of ` : "";
    const title = `History “${name}”${branch ? ` (${branch})` : ""}: ${shown}${counted(total, "operation")}`;
    const notes = [
      "The marked operations conflict. Bars show the order of calls and answers, not their duration.",
      operations.some(({ answered }) => !answered) && " A dashed one had no answer.",
    ];
    this.element = html(
      "details",
      { class: "timeline", open: true },
      html("summary", {}, title),
      html("p", { class: "dim" }, notes),
      html("ol", {}, this.rows),
    );
  }

  /** Fades the operations that haven't been called yet. */
  draw() {
    const { app } = this;
    this.element.classList.toggle("future-hidden", app.isFutureHidden);
    this.rows.forEach((row, index) =>
      row.classList.toggle("later", this.operations[index].called.at > app.time),
    );
  }
}

/** @param {App} app */
export function timelines(app) {
  return app.runs.flatMap(({ data }) => {
    const branch = app.runs.length > 1 ? (data.title ?? "as it was") : null;
    return data.histories.map((history) => new Timeline(app, history, branch));
  });
}
