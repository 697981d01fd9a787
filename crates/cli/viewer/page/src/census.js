// The number of nodes with each status over time. The simulator has counted all nodes; nothing is computed from samples.

/** @import { CensusData, Words } from "#data" */
import { countUntil } from "#sorted";
import { DOWN, OFFLINE, REST, statusStyles } from "#styles";

/** @typedef {{name: string, style: string, counts: number[]}} CensusRow */

export class Census {
  /**
   * @param {CensusData} data
   * @param {Pick<Words, "looks" | "names">} words
   */
  constructor(data, words) {
    const [down, without, ...ofValues] = data.counts;
    this.field = data.field;
    this.times = data.times;
    this.finished = data.finished;
    /** The nodes that run from the start. */
    this.first = data.counts.slice(1).reduce((sum, counts) => sum + counts[0], 0);
    this.exactUntil = data.exactUntil ?? Infinity;
    this.names = new Map(Object.entries(words.names));
    /** @param {number[]} counts */
    const weight = (counts) =>
      counts.reduce(
        (sum, count, i) => sum + count * ((data.times[i + 1] ?? data.times[i] + 1) - data.times[i]),
        0,
      );
    this.styles = statusStyles(
      new Map(data.values.map((value, i) => [value, weight(ofValues[i])])),
      words.looks,
    );

    /** @type {CensusRow[]} */
    const rows = data.values.map((value, i) => ({
      name: this.nameOf(value),
      style: this.styleOf(value),
      counts: ofValues[i],
    }));
    rows.sort((a, b) => weight(a.counts) - weight(b.counts));
    if (data.hasMore)
      rows.push({ name: "another status", style: "away", counts: ofValues[data.values.length] });
    const hasStatus = data.values.length > 0;
    rows.push({
      name: hasStatus ? "no status" : "started",
      style: hasStatus ? "away" : REST,
      counts: without,
    });
    rows.push({ name: "offline", style: OFFLINE, counts: data.offline });
    rows.push({ name: "not running", style: DOWN, counts: down.map((nodes, i) => nodes - data.offline[i]) });
    /** The rarest status first. */
    this.rows = rows.filter((row) => row.counts.some((count) => count > 0));
  }

  /** @param {unknown} status */
  styleOf(status) {
    return this.styles.get(String(status)) ?? REST;
  }

  /**
   * A field that only stands for the status needs its name: `holding: true`.
   * @param {unknown} status
   */
  nameOf(status) {
    const text = String(status);
    const isWord = this.field === "status" || (/^[a-z]/i.test(text) && !["true", "false"].includes(text));
    return this.names.get(text) ?? (isWord ? text : `${this.field} = ${text}`);
  }

  /**
   * The last counts that are known at a time, and the time at which they are exact.
   * @param {number} time
   */
  at(time) {
    const index = Math.max(0, countUntil(this.times, time, (at) => at) - 1);
    const isCurrent = time < this.exactUntil && this.times[index] <= time;
    return {
      at: isCurrent ? time : this.times[index],
      counts: this.rows.map((row) => row.counts[index]),
      finished: this.finished[index],
    };
  }
}
