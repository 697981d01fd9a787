// The machines of the testbed.

import { get, patch } from "./api.js";
import { h, table, update } from "./dom.js";
import { attempt, often, refresh } from "./notices.js";
import { ago, size, span } from "./page.js";

/** @import { Page, Splayd } from "./types.js" */

const TITLES = [
  "Name",
  "State",
  "Address, labels",
  "Seats",
  ">Load",
  ">Free memory",
  ">Machine up for",
  "Confinement",
  "Version",
];

/**
 * What is wrong with the clock of a machine that is online: `clock 3 h behind`.
 * @param {Splayd} splayd
 */
function wrongClock(splayd) {
  const [ahead, error] = splayd.status?.clock ?? [0, 0];
  if (splayd.state !== "online" || Math.abs(ahead) - error <= 1) return null;
  const text = `clock ${span(Math.abs(ahead))} ${ahead < 0 ? "behind" : "ahead"}`;
  return h("div", { class: "error", title: "Compared with the controller's clock" }, text);
}

/** @param {Splayd} splayd */
function row(splayd) {
  const { status, degraded, used_instances: used, max_instances: seats } = splayd;
  const labels = Object.entries(splayd.labels).map(([name, value]) => (value ? `${name}=${value}` : name));
  const missing = `${degraded.length} ${degraded.length === 1 ? "part" : "parts"} missing`;
  return [
    splayd.name,
    h(
      "div",
      null,
      h("span", { class: `state ${splayd.state}` }, splayd.state),
      splayd.drained && " drained",
      splayd.state !== "online" && h("div", { class: "dim" }, `since ${ago(splayd.since)}`),
      splayd.exclusive && h("div", null, h("a", { href: `#/jobs/${splayd.exclusive}` }, "kept for a job")),
      wrongClock(splayd),
    ),
    h("span", { class: "wrap" }, [splayd.address, ...labels].join(" ")),
    h("span", null, h("progress", { max: seats, value: used }), ` ${used} of ${seats}`),
    status?.load[0].toFixed(2),
    status && size(status.free_memory_bytes),
    status && span(status.uptime),
    degraded.length === 0 ? "full" : h("span", { title: degraded.join("\n") }, missing),
    splayd.version,
  ];
}

/**
 * @param {Splayd} splayd
 * @param {() => Promise<void>} showChange
 */
function drainButton({ id, state, drained }, showChange) {
  if (state === "revoked") return null;
  const change = async () => {
    await patch("/splayds/{id}", { id }, { drained: !drained });
    await showChange();
  };
  const title = drained
    ? "Place instances on it again."
    : "Place no more instances on it. Running ones finish, or move if churn allows.";
  const onclick = () => attempt(`drain ${id}`, change);
  return h("button", { type: "button", class: "quiet", title, onclick }, drained ? "Undrain" : "Drain");
}

/** @param {Page} page */
export function splayds({ main, signal, me }) {
  const isAdmin = me.role === "admin";
  const place = h("div");
  main.append(place);
  const look = async () => {
    /** @type {Splayd[]} */
    const found = await get("/splayds");
    found.sort((one, other) => one.name.localeCompare(other.name, undefined, { numeric: true }));
    const online = found.filter((splayd) => splayd.state === "online");
    const used = online.reduce((total, splayd) => total + splayd.used_instances, 0);
    const seats = online.reduce((total, splayd) => total + splayd.max_instances, 0);
    const rows = found.map((splayd) =>
      isAdmin ? [...row(splayd), drainButton(splayd, () => refresh(signal, look))] : row(splayd),
    );
    const ids = found.map((splayd) => splayd.id);
    const command = h("code", null, "splay join-tokens add");
    update(
      place,
      h(
        "div",
        { class: "row" },
        h("h1", { class: "wide" }, "Splayds"),
        h("span", { class: "dim" }, `${online.length} online, ${used} of ${seats} seats in use`),
      ),
      found.length === 0
        ? h("p", null, "None has joined. ", command, " makes a token for the first.")
        : table(isAdmin ? [...TITLES, ""] : TITLES, rows, ids),
    );
  };
  often(signal, look);
}
