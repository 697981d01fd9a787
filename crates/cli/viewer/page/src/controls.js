// Connects the buttons, the keys and the URL with the page's state.

/** @import { App } from "#app" */
import { byId } from "#dom";
import { seconds } from "#format";
import { clamp } from "#sorted";

const ZOOM_STEP = 1.25;

/** A longer frame, as of a hidden tab, counts as this number of seconds. */
const MAX_FRAME_SECONDS = 0.1;

/** The button for a link shows for this time that it has copied. */
const COPIED_MILLISECONDS = 1200;

/** @param {App} app */
export function connectControls(app) {
  const { player } = app;
  const speeds = /** @type {HTMLSelectElement} */ (byId("speed"));
  const searchField = /** @type {HTMLInputElement} */ (byId("search"));
  const keysDialog = /** @type {HTMLDialogElement} */ (byId("keys"));

  /** @param {1 | -1} direction */
  const step = (direction, isOfSummary = false) => {
    const events = app.isExplaining ? app.explanationLines : app.summaryOf(app.run);
    app.update(() => player.step(isOfSummary ? events.map((event) => event.at) : app.instants, direction));
  };
  /** @param {number} by */
  const changeSpeed = (by) => {
    speeds.selectedIndex = clamp(speeds.selectedIndex + by, 0, speeds.length - 1);
    app.update(() => (player.speed = Number(speeds.value)));
  };
  /** @param {1 | -1} direction */
  const nextNode = (direction) => {
    const { run, node } = app.selection;
    const order = run.order.map((one) => one.number);
    const index = node === undefined ? Math.min(direction, 0) : order.indexOf(node) + direction;
    app.select({ run, node: order.at(index % order.length) });
  };
  /** @param {"causesOf" | "effectsOf"} relation */
  const follow = (relation) => {
    const { run, message } = app.selection;
    const [related] = message ? run[relation](message) : [];
    if (related) app.select({ run, message: related });
  };
  const leave = () => app.find("");

  /** @type {Record<string, (event: KeyboardEvent) => void>} */
  const keys = {
    " ": () => togglePlaying(app),
    ArrowRight: (event) => step(1, event.shiftKey),
    ArrowLeft: (event) => step(-1, event.shiftKey),
    ArrowDown: () => nextNode(1),
    ArrowUp: () => nextNode(-1),
    c: () => follow("causesOf"),
    e: () => follow("effectsOf"),
    f: () => app.setMode({ isFolded: !app.isFolded }),
    h: () => app.update(() => (app.isFutureHidden = !app.isFutureHidden)),
    l: () => copyLink(app),
    "/": () => searchField.focus(),
    "?": () => keysDialog.showModal(),
    "+": () => app.update(() => player.zoom(ZOOM_STEP)),
    "=": () => app.update(() => player.zoom(ZOOM_STEP)),
    "-": () => app.update(() => player.zoom(1 / ZOOM_STEP)),
    "[": () => changeSpeed(-1),
    "]": () => changeSpeed(1),
    Home: () => app.seek(0),
    End: () => app.seek(player.axis.end),
    Escape: leave,
  };
  addEventListener("keydown", (event) => {
    const target = /** @type {Element} */ (event.target);
    const isTaken = target.matches(event.key === " " ? "input, select, button, summary" : "input, select");
    if (event.ctrlKey || event.metaKey || event.altKey || isTaken || keysDialog.open || !keys[event.key])
      return;
    event.preventDefault();
    keys[event.key](event);
  });

  byId("play").onclick = () => togglePlaying(app);
  byId("back").onclick = () => step(-1);
  byId("next").onclick = () => step(1);
  byId("fold").onclick = () => app.setMode({ isFolded: !app.isFolded });
  byId("link").onclick = () => copyLink(app);
  byId("help").onclick = () => keysDialog.showModal();
  speeds.onchange = () => changeSpeed(0);
  searchField.oninput = () => app.find(searchField.value.trim());
  searchField.onkeydown = (event) => {
    if (event.key === "Enter") app.showNextHit();
    if (event.key === "Escape") {
      leave();
      searchField.blur();
    }
  };
  addEventListener("hashchange", () => app.open(location.hash));
  app.listeners.push(() => {
    const words = app.search?.words ?? "";
    if (searchField.value.trim() !== words) searchField.value = words;
    showState(app);
  });
}

/** @param {App} app */
function showState(app) {
  const { player } = app;
  const { speedup } = player;
  byId("play").textContent = player.isPlaying ? "Pause" : "Play";
  byId("clock").textContent = seconds(player.time);
  const factor = Number(Math.max(speedup, 1 / speedup).toPrecision(2));
  byId("pace").textContent = factor === 1 ? "real time" : `${factor}× ${speedup < 1 ? "slower" : "faster"}`;
  byId("fold").setAttribute("aria-pressed", String(app.isFolded));
  byId("fold").hidden = app.isFolded && !player.axis.hasFolds;
  if (player.isPlaying || location.hash === app.fragment) return;
  try {
    history.replaceState(null, "", app.fragment);
  } catch {
    // Some browsers refuse it in files, or when it happens too often. The page works without it.
  }
}

/** @param {App} app */
function copyLink(app) {
  // The URL doesn't follow the clock while the run plays.
  navigator.clipboard?.writeText(new URL(app.fragment, location.href).href);
  byId("link").textContent = "Copied";
  setTimeout(() => (byId("link").textContent = "Link"), COPIED_MILLISECONDS);
}

/** @param {App} app */
function togglePlaying(app) {
  const { player } = app;
  if (player.time >= player.axis.end) player.seek(0);
  app.update(() => (player.isPlaying = !player.isPlaying));
  let last = performance.now();
  /** @param {number} now */
  const frame = (now) => {
    if (!player.isPlaying) return;
    app.update(() => player.advance(clamp((now - last) / 1000, 0, MAX_FRAME_SECONDS)));
    last = now;
    requestAnimationFrame(frame);
  };
  requestAnimationFrame(frame);
}
