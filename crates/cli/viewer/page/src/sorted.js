// Searches in lists that are sorted by time.

/**
 * The number of items that are not later than `time`. It is also the index of the first later one.
 * @template T
 * @param {readonly T[]} items
 * @param {number} time
 * @param {(item: T) => number} timeOf
 */
export function countUntil(items, time, timeOf) {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (timeOf(items[middle]) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * The last item that is not later than `time`.
 * @template {{at: number}} T
 * @param {readonly T[]} items
 * @param {number} time
 * @returns {T | undefined}
 */
export function latest(items, time) {
  return items[countUntil(items, time, (item) => item.at) - 1];
}

/**
 * @param {number} value
 * @param {number} least
 * @param {number} most
 */
export function clamp(value, least, most) {
  return Math.max(least, Math.min(most, value));
}

/**
 * Adds a value to the list of its key.
 * @template K, V
 * @param {Map<K, V[]>} lists
 * @param {K} key
 * @param {V} value
 */
export function addTo(lists, key, value) {
  const list = lists.get(key);
  if (list) list.push(value);
  else lists.set(key, [value]);
}
