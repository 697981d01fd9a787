// Chooses the style of each status and message. A style is a class and a colour of the style sheet.

/** @import { Words } from "#data" */

/** From the rarest status to the more common ones. The most common one is at rest. */
const STRONG_STYLES = ["has", "wants", "third", "fourth", "fifth", "sixth"];

/** A program that plays a crash by itself mostly has one of these words for it. */
const DOWN_STATUSES = ["down", "crashed", "dead"];

/** The sign for the legend; the number of corners, their distance, and the turn of the first. Further groups have the last. */
export const GROUP_SHAPES = [
  { sign: "○", polygon: [0, 1, 0] },
  { sign: "□", polygon: [4, 1.25, 0.5] },
  { sign: "◇", polygon: [4, 1.25, 0] },
  { sign: "△", polygon: [3, 1.45, 0] },
  { sign: "▽", polygon: [3, 1.45, 0.5] },
];

export const REST = "rest";
export const DOWN = "down";
export const OFFLINE = "offline";
export const PLAIN_MESSAGE = "plain";

/** Links of further kinds share the last style. */
export const LINK_STYLES = 4;

/** @param {string} style */
export function isStrong(style) {
  return STRONG_STYLES.includes(style);
}

/**
 * @param {Map<string, number>} weights For each status, the time that all nodes together have had it.
 * @param {Words["looks"]} given The program's own styles.
 * @returns {Map<string, string>}
 */
export function statusStyles(weights, given) {
  const styles = new Map(Object.entries(given));
  DOWN_STATUSES.filter((status) => !styles.has(status)).forEach((status) => styles.set(status, DOWN));
  const taken = new Set(styles.values());
  const open = [...weights].filter(([status]) => !styles.has(status)).sort((a, b) => a[1] - b[1]);
  const commonest = taken.has(REST) ? undefined : open.pop();
  if (commonest) styles.set(commonest[0], REST);
  const free = STRONG_STYLES.filter((style) => !taken.has(style));
  open.forEach(([status], rank) => styles.set(status, free[rank] ?? REST));
  return styles;
}

/**
 * Kinds take the colours that no status has first. A single kind needs none.
 * @param {Set<string>} kinds
 * @param {Map<string, string>} ofStatuses
 * @returns {Map<string, string>}
 */
export function kindStyles(kinds, ofStatuses) {
  const taken = new Set(ofStatuses.values());
  const styles = STRONG_STYLES.toSorted((a, b) => Number(taken.has(a)) - Number(taken.has(b)));
  return new Map([...kinds].map((kind, rank) => [kind, (kinds.size > 1 && styles[rank]) || PLAIN_MESSAGE]));
}

/**
 * The corners of the nodes of a group, whose radius is 1. The first group has circles.
 * @param {number} rank
 * @returns {[number, number][]}
 */
export function groupCorners(rank) {
  const [count, radius, turn] = GROUP_SHAPES[Math.min(rank, GROUP_SHAPES.length - 1)].polygon;
  const angles = Array.from({ length: count }, (_, corner) => (2 * Math.PI * (corner + turn)) / count);
  return angles.map((angle) => [radius * Math.sin(angle), -radius * Math.cos(angle)]);
}

/**
 * Compiles the program's rows of patterns. In a pattern, `*` stands for any text.
 * @param {Words["messages"]} rows
 * @returns {(title: string) => {label: string, style: string} | undefined}
 */
export function messageWords(rows) {
  const compiled = rows.map(([pattern, label, style]) => {
    const parts = pattern.replaceAll("->", "→").split("*");
    const escaped = parts.map((part) => part.replace(/[.+?^${}()|[\]\\]/g, "\\$&"));
    const isVisible = style !== null && isStrong(style);
    return {
      pattern: new RegExp(`^${escaped.join(".*")}$`, "s"),
      label,
      style: isVisible ? style : PLAIN_MESSAGE,
    };
  });
  return (title) => compiled.find(({ pattern }) => pattern.test(title));
}
