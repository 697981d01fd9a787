// The machines of the testbed.

import { get } from "./api.js";
import { often } from "./jobs.js";
import { ago, h, shower, size, span, state, table } from "./page.js";

/** What is wrong with the clock of a machine that is online: `clock 3 h behind`. */
function clock(splayd) {
  const [ahead, error] = splayd.status?.clock ?? [0, 0];
  if (splayd.state !== "online" || Math.abs(ahead) - error <= 1) return null;
  return h("span", { class: "error", title: "Compared with the controller's clock" },
    ` clock ${span(Math.abs(ahead))} ${ahead < 0 ? "behind" : "ahead"}`);
}

function row(splayd) {
  const status = splayd.status;
  const labels = Object.entries(splayd.labels).map(([name, value]) => (value ? `${name}=${value}` : name)).join(" ");
  const lacks = splayd.degraded.length === 0 ? "full"
    : h("span", { title: splayd.degraded.join("\n") }, `${splayd.degraded.length} ${splayd.degraded.length === 1 ? "part" : "parts"} missing`);
  return [
    splayd.name,
    h("span", null, state(splayd.state), splayd.drained && " drained",
      splayd.exclusive && h("a", { href: `#/jobs/${splayd.exclusive}` }, " kept for a job"),
      clock(splayd)),
    h("span", { class: "wrap" }, `${splayd.address} ${labels}`),
    h("span", null, h("progress", { max: splayd.max_instances, value: splayd.used_instances }),
      ` ${splayd.used_instances} of ${splayd.max_instances}`),
    status ? status.load[0].toFixed(2) : "", status ? size(status.free_memory_bytes) : "",
    status ? span(status.uptime) : "", lacks, splayd.version, splayd.state === "online" ? "" : ago(splayd.since),
  ];
}

export async function splayds(page) {
  const show = shower(page.main);
  const titles = ["Name", "State", "Address, labels", "Seats", ">Load", ">Free memory", ">Up for", "Confinement", "Version", "Away"];
  await often(page, async () => {
    const found = await get("/splayds");
    if (page.signal.aborted) return;
    const online = found.filter((splayd) => splayd.state === "online");
    const sum = (field) => online.reduce((total, splayd) => total + splayd[field], 0);
    found.sort((a, b) => a.name.localeCompare(b.name, undefined, { numeric: true }));
    show(found, () => [
      h("div", { class: "row" }, h("h1", { class: "wide" }, "Splayds"),
        h("span", { class: "dim" }, `${online.length} online, ${sum("used_instances")} of ${sum("max_instances")} seats in use`)),
      found.length === 0 ? h("p", null, "None has joined. ", h("code", null, "splay join-tokens add"), " makes a token for the first.")
        : table(titles, found.map(row)),
    ]);
  });
}
