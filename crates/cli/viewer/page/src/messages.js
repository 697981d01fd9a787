// Reads the columns of single messages, and finds the fate of each.

/** @import { MessageColumns } from "#data" */
/** @import { Run } from "#run" */
import { PLAIN_MESSAGE, messageWords } from "#styles";

/** Transports of remote calls send these by themselves. */
const UPKEEP = ["free()", "ping()", "ping → "];

/** In the order of their numbers in the columns. */
const LINKS = /** @type {const} */ (["receipt", "timeout", "retry", "value", "answer"]);

/**
 * @typedef {object} Message
 * @property {number} packet Its number in `splay replay --list --notes`.
 * @property {number} from
 * @property {number} to
 * @property {number} sent
 * @property {number} arrives For a lost one, about when it would have arrived.
 * @property {number | null} handled The time at which its receiver reads it.
 * @property {"network" | "receiver" | "unread" | null} lostAt "unread": the receiver runs, but never reads it.
 * @property {string} kind
 * @property {boolean} isAnswer
 * @property {boolean} carriesValue Nodes pass on the contents of this kind of message.
 * @property {string} title Kind and content.
 * @property {string} label
 * @property {string} style
 * @property {boolean} isQuiet The program or the transport does not want it drawn.
 * @property {number} call
 * @property {number | null} awaitedUntil Of the first attempt of a call: the end of its caller's wait.
 * @property {boolean} hasTimedOut
 * @property {number} cause The packet whose receipt ran the code that sent it; 0: none.
 * @property {number} parent The packet that it follows in its chain; 0: none.
 * @property {(typeof LINKS)[number]} link How it follows from its parent.
 * @property {number} chain
 */

/**
 * @param {Run} run
 * @param {{to: number, arrives: number, took: number, waited: number}} message
 * @returns {Message["lostAt"]}
 */
function lossOf(run, { to, arrives, took, waited }) {
  if (took < 0) return "network";
  if (waited > 0 || arrives > run.end) return null;
  const receiver = run.nodes.get(to);
  // A node that crashes at the instant of an arrival has received the message.
  if (receiver && !run.isRunning(receiver, arrives) && !run.isRunning(receiver, arrives - 1))
    return "receiver";
  return waited < 0 && arrives < run.end ? "unread" : null;
}

/**
 * @param {Run} run
 * @param {MessageColumns} columns
 * @returns {Message[]}
 */
export function readMessages(run, columns) {
  const wordsOf = messageWords(run.words.messages);
  const explained = new Set(run.data.explanation?.lines.flatMap((line) => line.messages));
  const timeouts = new Set(columns.timeouts);
  const words = columns.titles.map(wordsOf);
  let [packet, sent] = [0, 0];
  return columns.sent.map((gap, index) => {
    sent += gap;
    packet += columns.packet[index];
    const [kind, isAnswer, carriesValue] = columns.kinds[columns.kind[index]];
    const title = columns.titles[columns.title[index]];
    const own = words[columns.title[index]];
    const to = columns.to[index];
    const took = columns.took[index];
    const waited = columns.waited[index];
    const pending = columns.pending[index];
    const arrives = sent + (took < 0 ? run.latency : took);
    const lostAt = lossOf(run, { to, arrives, took, waited });
    // A program can have a message of its own with such a name.
    const isUpkeep = UPKEEP.includes(title) && columns.call[index] < 0;
    const cause = columns.cause[index] && packet - columns.cause[index];
    return {
      packet,
      from: columns.from[index],
      to,
      sent,
      arrives,
      handled: lostAt || waited < 0 || arrives > run.end ? null : arrives + waited,
      lostAt,
      kind,
      isAnswer,
      carriesValue,
      title,
      label: own?.label ?? (isAnswer ? `${kind} →` : kind),
      style: own?.style ?? run.kindStyles.get(kind) ?? PLAIN_MESSAGE,
      isQuiet: (isUpkeep || run.words.quiet.includes(kind)) && !explained.has(packet),
      call: columns.call[index],
      awaitedUntil: pending === 0 ? null : pending < 0 ? Infinity : sent + pending,
      hasTimedOut: timeouts.has(index),
      cause,
      parent: columns.parent[index] ? packet - columns.parent[index] : cause,
      link: LINKS[columns.link[index]],
      chain: columns.chain[index],
    };
  });
}
