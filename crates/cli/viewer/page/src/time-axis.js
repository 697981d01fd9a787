// Maps the time of a run to a position. One unit is the time of a typical message. Quiet time between the periods that
// matter can be folded, so that it takes little room.

import { countUntil } from "#sorted";

/** Quiet time that is shorter, in units, is not folded. */
const MIN_FOLDED = 8;

/** The width of a fold grows with the logarithm of its time, by this factor. */
const FOLD_GROWTH = 1.6;

/** @typedef {{at: number, length: number, position: number, width: number, isFolded: boolean}} Piece */

export class TimeAxis {
  /**
   * @param {number} end
   * @param {number} unit
   * @param {[number, number][] | null} periods They keep their width; null: all time does.
   */
  constructor(end, unit, periods) {
    this.end = Math.max(end, 1);
    this.unit = unit;
    this.width = 0;
    /** @type {Piece[]} */
    this.pieces = [];
    const sorted = (periods ?? [[0, this.end]]).toSorted((a, b) => a[0] - b[0]);
    for (const [from, to] of [...sorted, [this.end, this.end]]) {
      this.extend(from, true);
      this.extend(to, false);
    }
  }

  /**
   * @param {number} until
   * @param {boolean} isQuiet
   */
  extend(until, isQuiet) {
    const last = this.pieces.at(-1);
    const at = last ? last.at + last.length : 0;
    const length = Math.min(until, this.end) - at;
    if (length <= 0) return;
    const units = length / this.unit;
    const isFolded = isQuiet && units > MIN_FOLDED;
    const width = isFolded ? FOLD_GROWTH * Math.log2(2 + units / 4) : units;
    if (last && !last.isFolded && !isFolded) {
      last.length += length;
      last.width += width;
    } else {
      this.pieces.push({ at, length, position: this.width, width, isFolded });
    }
    this.width += width;
  }

  /**
   * Narrows the folds, so that together they have at most this fraction of the width of the other time.
   * @param {number} fraction
   */
  narrowFolds(fraction) {
    const folded = this.pieces.reduce((sum, piece) => sum + (piece.isFolded ? piece.width : 0), 0);
    const factor = Math.min(1, (fraction * (this.width - folded)) / folded) || 1;
    this.width = 0;
    for (const piece of this.pieces) {
      if (piece.isFolded) piece.width *= factor;
      piece.position = this.width;
      this.width += piece.width;
    }
    return this;
  }

  get hasFolds() {
    return this.pieces.some((piece) => piece.isFolded);
  }

  /** The fraction of the run's time that keeps its width. */
  get unfoldedFraction() {
    return this.pieces.reduce((sum, piece) => sum + (piece.isFolded ? 0 : piece.length), 0) / this.end;
  }

  /** @param {number} time */
  pieceAt(time) {
    return this.pieces[Math.max(0, countUntil(this.pieces, time, (piece) => piece.at) - 1)];
  }

  /** @param {number} time */
  position(time) {
    const piece = this.pieceAt(time);
    return piece.position + ((time - piece.at) / piece.length) * piece.width;
  }

  /** @param {number} position */
  time(position) {
    const piece = this.pieces[Math.max(0, countUntil(this.pieces, position, (one) => one.position) - 1)];
    return piece.at + ((position - piece.position) / piece.width) * piece.length;
  }

  /**
   * The time in one unit.
   * @param {number} time
   */
  rate(time) {
    const piece = this.pieceAt(time);
    return piece.length / piece.width;
  }
}

/**
 * The smallest of 1, 2, 5, 10, 20 ... that is at least `least`.
 * @param {number} least
 */
export function roundStep(least) {
  const power = 10 ** Math.floor(Math.log10(least));
  return power * ([1, 2, 5].find((factor) => power * factor >= least) ?? 10);
}
