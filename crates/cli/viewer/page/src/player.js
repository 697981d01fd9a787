// The clock of the page, and the part of the time axis that the diagram shows. It draws nothing.

/** @import { SummaryEvent } from "#summary" */
/** @import { TimeAxis } from "#time-axis" */
import { SECOND } from "#format";
import { clamp, countUntil } from "#sorted";

/** Units of the axis in a second, unless the whole run would take longer than `MAX_PLAYING_SECONDS`. */
const PACE = { plain: 1.5, folded: 4 };
const MAX_PLAYING_SECONDS = 75;

/** The pause at an event of the summary, in seconds. */
const READING = { least: 0.4, perLetter: 0.022, most: 2.6 };

/** As fractions of the window: a jump outside the margins puts the time at `jump`, and playing scrolls from `follow` on. */
const WINDOW = { margin: 0.08, jump: 0.3, follow: 0.62 };

/** The fewest units in the window. */
const MIN_UNITS = 0.05;

export class Player {
  /**
   * @param {TimeAxis} axis
   * @param {number} units The width of the window.
   * @param {SummaryEvent[]} stops Playing waits at each, so that it can be read.
   */
  constructor(axis, units, stops) {
    this.axis = axis;
    this.stops = stops;
    this.time = 0;
    this.speed = 1;
    this.isPlaying = false;
    /** Seconds until playing goes on. */
    this.waiting = 0;
    this.left = 0;
    this.units = Math.min(units, axis.width);
  }

  /**
   * @param {TimeAxis} axis
   * @param {number} units
   */
  setAxis(axis, units) {
    this.axis = axis;
    this.units = Math.min(units, axis.width);
    this.seek(this.time);
  }

  /**
   * @param {number} time
   * @param {boolean} keepsWindow
   */
  seek(time, keepsWindow = false) {
    this.time = clamp(time, 0, this.axis.end);
    this.waiting = 0;
    const fraction = this.fractionAt(this.time);
    const isOutside = fraction < WINDOW.margin || fraction > 1 - WINDOW.margin;
    this.pan(isOutside && !keepsWindow ? fraction - WINDOW.jump : 0);
  }

  /**
   * The place of a time in the window, from 0 to 1.
   * @param {number} time
   */
  fractionAt(time) {
    return (this.axis.position(time) - this.left) / this.units;
  }

  /** @param {number} fraction */
  timeAt(fraction) {
    return clamp(this.axis.time(this.left + fraction * this.units), 0, this.axis.end);
  }

  /**
   * Fits the window to a period.
   * @param {number} from
   * @param {number} to
   */
  show(from, to) {
    const [first, last] = [this.axis.position(from), this.axis.position(Math.min(to, this.axis.end))];
    this.units = Math.min(Math.max(last - first, 1) / (1 - 2 * WINDOW.margin), this.axis.width);
    this.left = first - WINDOW.margin * this.units;
    this.pan(0);
  }

  /** @param {number} windows */
  pan(windows) {
    this.left = clamp(this.left + windows * this.units, 0, this.axis.width - this.units);
  }

  /**
   * @param {number} factor
   * @param {number} fraction The place in the window that stays.
   */
  zoom(factor, fraction = this.fractionAt(this.time)) {
    const position = this.left + fraction * this.units;
    this.units = clamp(this.units / factor, Math.min(MIN_UNITS, this.axis.width), this.axis.width);
    this.left = position - fraction * this.units;
    this.pan(0);
  }

  /** Units in a second. */
  get pace() {
    const least = this.axis.pieceAt(this.time).isFolded ? PACE.folded : PACE.plain;
    return Math.max(least, this.axis.width / MAX_PLAYING_SECONDS) * this.speed;
  }

  /** Seconds of the run in a second of playing. */
  get speedup() {
    return (this.axis.rate(this.time) * this.pace) / SECOND;
  }

  /** @param {number} seconds */
  advance(seconds) {
    this.waiting -= seconds;
    if (this.waiting > 0) return;
    const time = Math.min(this.axis.end, this.axis.time(this.axis.position(this.time) + seconds * this.pace));
    const stop = this.stops[countUntil(this.stops, this.time, (event) => event.at)];
    if (stop && stop.at <= time) {
      this.time = stop.at;
      const reading = Math.min(READING.most, READING.least + READING.perLetter * stop.text.length);
      this.waiting = reading / Math.max(1, this.speed);
    } else {
      this.time = time;
    }
    const fraction = this.fractionAt(this.time);
    this.pan(fraction - clamp(fraction, 0, WINDOW.follow));
    this.isPlaying = this.time < this.axis.end;
  }

  /**
   * Goes to the next or previous one of some times.
   * @param {number[]} times
   * @param {1 | -1} direction
   */
  step(times, direction) {
    const index = countUntil(times, direction > 0 ? this.time : Math.ceil(this.time) - 1, (time) => time);
    this.isPlaying = false;
    this.seek(times[direction > 0 ? index : index - 1] ?? this.time);
  }
}
