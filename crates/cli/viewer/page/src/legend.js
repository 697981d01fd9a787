// The legend: each colour, line and mark that the views of this page have.

/** @import { App } from "#app" */
import { html } from "#dom";
import { linkKinds } from "#layout";
import { MAX_LABELLED_NODES, MAX_NAMED_NODES } from "#run";
import { DOWN, GROUP_SHAPES, LINK_STYLES, isStrong } from "#styles";

/** Further labels of messages with one colour are left out. */
const MAX_LABELS = 2;

/**
 * A class of the style sheet, and its meaning.
 * @typedef {{style: string, text: string}} Entry
 */

/**
 * The entries for messages and links.
 * @param {App} app
 * @returns {(Entry | false)[]}
 */
function lineEntries({ runs, run, player, divergence }) {
  const messages = runs.flatMap((one) => one.messages).filter((message) => !message.isQuiet);
  /** @param {string} style */
  const labelsOf = (style) => {
    const calls = messages.filter((message) => message.style === style && !message.isAnswer);
    const labels = [...new Set(calls.map((message) => message.label))];
    const shown = `${labels.slice(0, MAX_LABELS).join(", ")}${labels.length > MAX_LABELS ? " …" : ""}`;
    return isStrong(style) && shown ? shown : "message";
  };
  const styles = [...new Set(messages.map((message) => message.style))];
  const hasTwins = runs.some((one) => one.data.faults.some((fault) => fault.kind === "twin"));
  const hasBands = runs.some((one) => one.bands.length > 0);
  return [
    ...styles.map((style) => ({ style: `line ${style}`, text: labelsOf(style) })),
    messages.some((message) => message.isAnswer) && { style: "line answer", text: "answer" },
    messages.some((message) => message.lostAt) && { style: "line lost", text: "lost message" },
    ...linkKinds(run).map(({ field, isAlwaysShown }, kind) => ({
      style: `line kind-${Math.min(kind, LINK_STYLES - 1)}`,
      text: isAlwaysShown ? field : `${field} of the selected node`,
    })),
    run.data.connections.length > 0 && { style: "line connection", text: "connection" },
    hasBands && { style: "band", text: "fault" },
    hasTwins && { style: "twinned", text: "twins" },
    player.axis.hasFolds && { style: "folded", text: "folded time" },
    divergence !== null && { style: "branch", text: "the runs diverge" },
  ];
}

/**
 * The entries for the blocks beside a node.
 * @param {App} app
 * @returns {(Entry | false)[]}
 */
function blockEntries({ run }) {
  const { blocks, sure } = run.words;
  if (!blocks || run.size > MAX_LABELLED_NODES) return [];
  return [{ style: "block", text: blocks }, Boolean(sure) && { style: "block final", text: String(sure) }];
}

/** @param {App} app */
export function legend(app) {
  const { runs, run } = app;
  const isNamed = run.size <= MAX_NAMED_NODES;
  const rows = runs.flatMap((one) => one.census.rows);
  // With more nodes, the table of counts has the statuses, and the charts have a cross for each fault.
  const statuses = isNamed ? rows.filter((row) => row.style !== DOWN) : [];
  const hasCrosses =
    rows.some((row) => row.style === DOWN) || (!isNamed && runs.some((one) => one.data.faults.length));
  const entries = [
    ...statuses.map(({ style, name }) => ({ style: `status ${style}`, text: name })),
    isNamed && Boolean(run.census.finished.at(-1)) && { style: "status rest ended", text: "ended" },
    hasCrosses && { style: "cross", text: isNamed ? "crash or stop" : "crash, stop or fault" },
    ...blockEntries(app),
    ...lineEntries(app),
    runs.some((one) => one.data.violations.length > 0) && { style: "violation", text: "violation" },
    isNamed && run.data.lines.length > 0 && { style: "output", text: "output" },
  ].filter((entry) => entry !== false);
  const distinct = new Map(entries.map((entry) => [`${entry.style} ${entry.text}`, entry]));
  const groups = run.groups.length > 1 ? run.groups : [];
  return [
    ...groups.map((name, rank) =>
      html("span", {}, `${GROUP_SHAPES[Math.min(rank, GROUP_SHAPES.length - 1)].sign} ${name ?? "no group"}`),
    ),
    ...[...distinct.values()].map(({ style, text }) => html("span", {}, html("i", { class: style }), text)),
  ];
}
