// Zooms and pans a picture with the wheel and the pointer.

/** @import { Point } from "#layout" */
import { clamp } from "#sorted";

/** A pointer that moves less, in pixels, clicks instead of dragging. */
const MAX_CLICK_DISTANCE = 4;

/** The scale doubles for this many pixels of the wheel. */
const WHEEL_PIXELS = 200;

export class Zoom {
  /**
   * @param {HTMLElement} element
   * @param {() => void} onChange
   * @param {(point: Point) => void} onClick
   */
  constructor(element, onChange, onClick) {
    this.element = element;
    this.onChange = onChange;
    this.scale = 1;
    this.maxScale = 1;
    /** @type {Point} The place of the picture's upper left corner. */
    this.corner = [0, 0];
    /** @type {Point} */
    let last = [0, 0];
    let isDragging = false;
    element.addEventListener("pointerdown", (event) => {
      element.setPointerCapture(event.pointerId);
      last = [event.offsetX, event.offsetY];
      isDragging = false;
    });
    element.addEventListener("pointermove", (event) => {
      const [dx, dy] = [event.offsetX - last[0], event.offsetY - last[1]];
      if (!element.hasPointerCapture(event.pointerId)) return;
      isDragging ||= Math.hypot(dx, dy) > MAX_CLICK_DISTANCE;
      if (!isDragging) return;
      last = [event.offsetX, event.offsetY];
      this.moveTo([this.corner[0] + dx, this.corner[1] + dy]);
      onChange();
    });
    element.addEventListener("pointerup", (event) => {
      if (!isDragging) onClick([event.offsetX, event.offsetY]);
    });
    /** @param {WheelEvent} event */
    const turn = (event) => {
      event.preventDefault();
      this.zoom(2 ** (-event.deltaY / WHEEL_PIXELS), [event.offsetX, event.offsetY]);
    };
    element.addEventListener("wheel", turn, { passive: false });
  }

  /** @returns {Point} */
  get centre() {
    return [this.element.clientWidth / 2, this.element.clientHeight / 2];
  }

  /**
   * Where a place of the picture is on the screen.
   * @param {Point} place
   * @returns {Point}
   */
  show(place) {
    return [this.corner[0] + place[0] * this.scale, this.corner[1] + place[1] * this.scale];
  }

  /**
   * The picture always fills its frame.
   * @param {Point} corner
   */
  moveTo([x, y]) {
    const { clientWidth, clientHeight } = this.element;
    this.corner = [clamp(x, clientWidth * (1 - this.scale), 0), clamp(y, clientHeight * (1 - this.scale), 0)];
  }

  /**
   * @param {number} factor
   * @param {Point} fixed The point of the screen that stays.
   */
  zoom(factor, [x, y]) {
    const scale = clamp(this.scale * factor, 1, this.maxScale);
    const change = scale / this.scale;
    this.scale = scale;
    this.moveTo([x - (x - this.corner[0]) * change, y - (y - this.corner[1]) * change]);
    this.onChange();
  }

  /**
   * Pans to a place of the picture, unless it is in sight.
   * @param {Point} place
   */
  reveal(place) {
    const [[x, y], [centreX, centreY]] = [this.show(place), this.centre];
    if (Math.abs(x - centreX) < centreX && Math.abs(y - centreY) < centreY) return;
    this.moveTo([this.corner[0] + centreX - x, this.corner[1] + centreY - y]);
  }

  reset() {
    this.scale = 1;
    this.corner = [0, 0];
  }
}
