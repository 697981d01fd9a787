// Finds a text in the messages, lines and states of a run.

/** @import { Message, Run } from "#run" */

/** @typedef {{at: number, text: string, node?: number, message?: Message}} Hit */

/**
 * A field of a state is found as `status=leader`.
 * @param {Run} run
 * @param {string} words
 * @returns {Hit[]}
 */
export function search(run, words) {
  const wanted = words.toLowerCase();
  /** @param {string} text */
  const matches = (text) => text.toLowerCase().includes(wanted);
  const { lines, errors, violations, faults } = run.data;
  const messages = run.messages.filter(
    (message) => !message.isQuiet && matches(`${message.title} ${message.label}`),
  );
  const fields = [...run.nodes.values()].flatMap(({ number, snapshots }) =>
    snapshots.flatMap(({ at, change }) =>
      Object.entries(change).map(([field, value]) => ({
        at,
        node: number,
        text: `${field}=${value ?? "nil"}`,
      })),
    ),
  );
  const others = [
    ...[...lines, ...errors, ...violations].map(({ at, node, text }) => ({
      at,
      text,
      node: node ?? undefined,
    })),
    ...faults.map((fault) => ({ at: fault.from, text: fault.text })),
    ...fields,
  ];
  return [
    ...messages.map((message) => ({ at: message.sent, text: message.title, message })),
    ...others.filter((hit) => matches(hit.text)),
  ].sort((a, b) => a.at - b.at);
}
