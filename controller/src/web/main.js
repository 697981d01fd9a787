// Which page is shown, and who looks at it.

import { get, post, session } from "./api.js";
import { h } from "./page.js";
import { jobs } from "./jobs.js";
import { job } from "./job.js";
import { splayds } from "./splayds.js";
import { submit } from "./submit.js";

const PAGES = [[/^#\/jobs(?:\?before=([^&]+))?$/, jobs], [/^#\/jobs\/([^/]+)$/, job], [/^#\/splayds$/, splayds], [/^#\/submit$/, submit]];

const header = document.querySelector("header");
const main = document.querySelector("main");
const trouble = document.querySelector(".trouble");

let leave = new AbortController();

function tell(error) {
  if (error.name === "AbortError") return;
  if (error.status === 401 && session.token) {
    // The page comes back after the login.
    session.token = null;
    show();
    return;
  }
  trouble.textContent = error.message;
  trouble.hidden = false;
}

/** Runs an action of a page, and shows its error above the page. */
export async function attempt(action) {
  try {
    const result = await action();
    trouble.hidden = true;
    return result;
  } catch (error) {
    tell(error);
  }
}

function login() {
  const user = h("input", { name: "user", autocomplete: "username", required: true, autofocus: true });
  const password = h("input", { name: "password", type: "password", autocomplete: "current-password", required: true });
  const enter = (event) => {
    event.preventDefault();
    attempt(async () => {
      const answer = await post("/login", {}, { user: user.value, password: password.value });
      session.token = answer.token;
      // The address may be that of a page already: then it does not change.
      await show();
    });
  };
  main.replaceChildren(h("form", { class: "narrow", onsubmit: enter },
    h("h1", null, "SPLAY"), h("label", null, "User", user), h("label", null, "Password", password),
    h("button", null, "Log in")));
}

async function show() {
  leave.abort();
  leave = new AbortController();
  const given = location.hash.match(/^#token=(.+)$/);
  if (given) {
    // The address bar and the history need not know it.
    session.token = decodeURIComponent(given[1]);
    history.replaceState(null, "", "#/jobs");
  }
  trouble.hidden = true;
  header.hidden = !session.token;
  if (!session.token) return login();
  const found = PAGES.map(([path, page]) => [location.hash.match(path), page]).find(([match]) => match);
  if (!found) {
    location.replace("#/jobs");
    return;
  }
  const place = location.hash.split(/[/?]/)[1];
  for (const link of header.querySelectorAll("nav a")) link.className = link.hash === `#/${place}` ? "here" : "";
  main.replaceChildren();
  const { signal } = leave;
  await attempt(async () => {
    const me = await get("/users/me");
    header.querySelector(".who").textContent = me.role === "admin" ? me.name : `${me.name} (${me.role})`;
    if (!signal.aborted) await found[1]({ main, signal, me, attempt }, decodeURIComponent(found[0][1] ?? ""));
  });
}

document.querySelector("#leave").addEventListener("click", async () => {
  await attempt(() => post("/logout"));
  session.token = null;
  location.hash = "#/login";
});
addEventListener("hashchange", show);
show();
