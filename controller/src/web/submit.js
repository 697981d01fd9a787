// A form that submits a program. What it does not ask for stands in the program's own header.

import { Refused, post } from "./api.js";
import { h } from "./page.js";

/**
 * Adds the initial nodes to a churn script, as `splay submit -n` does. The controller takes the nodes from the churn alone.
 * @param {string} churn
 * @param {number | undefined} instances
 */
function withInitialNodes(churn, instances) {
  if (!instances) return churn;
  const isTrace = /^\s*"?[\d.]/m.test(churn);
  if (isTrace) throw new Refused(400, "A trace has its own nodes: leave Instances empty.");
  return `at 0s join ${instances}\n${churn}`;
}

export async function submit({ main, me, attempt }) {
  if (me.role === "read-only") {
    main.replaceChildren(h("p", null, "A read-only user submits no jobs."));
    return;
  }
  const files = h("input", { type: "file", multiple: true, accept: ".lua", required: true });
  const app = h("select", { disabled: true });
  const instances = h("input", { type: "number", min: 1, placeholder: "as its header says, or 1" });
  const limit = h("input", { type: "number", min: 1, placeholder: "as its header says" });
  const args = h("input", { placeholder: "bits=16 crash=0.1" });
  const churn = h("textarea", { rows: 4, placeholder: "at 0s join 20\nfrom 60s to 120s const churn 50%\nat 180s stop" });
  const isPublic = h("input", { type: "checkbox" });
  const named = () => {
    app.replaceChildren(...[...files.files].map((file) => h("option", null, file.name)));
    app.disabled = files.files.length < 2;
  };
  files.addEventListener("change", named);
  const send = (event) => {
    event.preventDefault();
    attempt(async () => {
      const submission = {};
      if (instances.value) submission.instances = Number(instances.value);
      if (limit.value) submission.max_time = Number(limit.value);
      if (args.value.trim()) submission.arguments = args.value.trim().split(/\s+/);
      if (churn.value.trim()) submission.churn = withInitialNodes(churn.value, submission.instances);
      if (isPublic.checked) submission.private = false;
      const form = new FormData();
      form.append("job", JSON.stringify({ app: app.value, submission }));
      for (const file of files.files) form.append("file", file, file.name);
      const made = await post("/jobs", {}, form);
      location.hash = `#/jobs/${made.id}`;
    });
  };
  const field = (title, input, hint) => h("label", null, title, input, hint && h("small", null, hint));
  main.replaceChildren(h("h1", null, "Submit a job"), h("form", { class: "fields", onsubmit: send },
    field("Files", files, "The program and the modules it requires."), field("Program", app),
    field("Instances", instances, "With a churn script: the nodes at its start."),
    field("Time limit", limit, "In seconds."), field("Arguments", args), field("Churn", churn, "A script of when nodes join and leave, or a trace."),
    field("Public", isPublic, "Other jobs and programs can reach its ports, and call its functions."),
    h("div", null, h("button", null, "Submit"))));
}
