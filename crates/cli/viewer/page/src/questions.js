// The foot of the panel, which never scrolls away: a question to the selected node, and "what if".

/** @import { App } from "#app" */
/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
import { command, fill, html } from "#dom";
import { seconds } from "#format";
import { ask, openBranch, watch } from "#server";

const INSPECTIONS = [":threads", ":timers", ":sockets"];

/** The time of the faults that the buttons offer. */
const FAULT_TIME = "3s";

/**
 * Shows that a request runs, and then its result or its error.
 * @param {HTMLElement} output
 * @param {() => Promise<string>} request
 */
async function show(output, request) {
  fill(output, "The run repeats …");
  output.className = "answer dim";
  try {
    fill(output, await request());
    output.className = "answer";
  } catch (error) {
    fill(output, error instanceof Error ? error.message : String(error));
    output.className = "answer failed";
  }
}

/**
 * A field that calls a function with its text at Enter.
 * @param {string} placeholder
 * @param {(text: string) => unknown} submit
 */
function field(placeholder, submit) {
  const input = html("input", { placeholder, "aria-label": placeholder });
  input.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && input.value.trim() !== "") submit(input.value.trim());
    if (event.key === "Escape") input.blur();
  });
  return input;
}

/**
 * @param {string} text
 * @param {() => unknown} onclick
 */
function button(text, onclick, title = "") {
  return html("button", { class: "quiet", onclick, title }, text);
}

export class Questions {
  /** @param {App} app */
  constructor(app) {
    this.app = app;
    this.element = html("div", { class: "questions" });
    /** The last question stays when another node is selected. */
    this.input = field("a Lua expression, or :threads", () => this.ask());
    this.asksAll = html("input", { type: "checkbox" });
    this.answer = html("pre", { class: "answer", "aria-live": "polite" });
    /** @type {App["selection"] | undefined} */
    this.drawn = undefined;
  }

  draw() {
    const { selection } = this.app;
    const { run, node, message } = selection;
    const isSame = this.drawn?.run === run && this.drawn.node === node && this.drawn.message === message;
    if (isSame) return;
    this.drawn = selection;
    fill(this.answer);
    if (!node && !message) {
      const hint = "Select a node to ask it a question, or a message to lose it.";
      fill(this.element, run.data.served && html("p", { class: "dim" }, hint));
    } else if (!run.data.served) {
      const text = "To ask nodes and to try “what if”, record the run and serve its page:";
      const record = run.data.command.replace(/ -- |$/, " --record run.rec$&");
      fill(
        this.element,
        html("p", { class: "dim" }, text),
        command(`${record} && splay replay run.rec --page`),
      );
    } else if (node) {
      fill(this.element, this.question(node), this.whatIfNode(run, node));
    } else if (message) {
      fill(this.element, this.whatIfMessage(run, message));
    }
  }

  /** @param {number} node */
  question(node) {
    /** @param {string} inspection */
    const inspect = (inspection) => {
      this.input.value = inspection;
      this.ask();
    };
    const buttons = html(
      "div",
      { class: "buttons" },
      html("button", { onclick: () => this.ask() }, "Ask"),
      button("Watch", () => this.watch(), "Add its value over the whole run to the node's state"),
      INSPECTIONS.map((inspection) => button(inspection, () => inspect(inspection))),
      html("label", { class: "dim" }, this.asksAll, "all"),
    );
    return [html("h3", {}, `Ask node ${node}`), this.input, buttons, this.answer];
  }

  ask() {
    const { app } = this;
    const { run, node } = app.selection;
    const [code, asksAll, at] = [this.input.value.trim(), this.asksAll.checked, seconds(app.time)];
    if (!node || code === "") return;
    const live = [...run.nodes.values()].filter((one) => one.isLive(app.time)).map((one) => one.number);
    show(this.answer, async () => {
      const answers = await ask(app, run, code, asksAll ? live : [node]);
      this.answer.dataset.at = at;
      return answers
        .map(({ instance, text }) => `${asksAll ? `${instance}: ` : ""}${text || "no value"}`)
        .join("\n");
    });
  }

  watch() {
    const { app } = this;
    const { run, node } = app.selection;
    const code = this.input.value.trim();
    if (!node || code === "") return;
    show(this.answer, async () => {
      const shown = run.nodes.get(node);
      if (!shown) throw new Error("The page has no states of this node.");
      if (code.startsWith(":")) throw new Error("Only an expression can be watched.");
      const values = await watch(app, run, code, node);
      app.update(() => shown.addField(code, values));
      return "";
    });
  }

  /**
   * @param {Run} run
   * @param {number} node
   */
  whatIfNode(run, node) {
    const faults = {
      "it crashes": `crash node ${node} for ${FAULT_TIME}`,
      "it is cut off": `partition {${node}} from rest for ${FAULT_TIME}`,
      "it pauses": `pause {${node}} for ${FAULT_TIME}`,
    };
    return this.whatIf(run, faults, () => Math.floor(this.app.time), node);
  }

  /**
   * @param {Run} run
   * @param {Message} message
   */
  whatIfMessage(run, { from, to, sent }) {
    const way = `from {${from}} to {${to}} for 2us`;
    return this.whatIf(run, { "it is lost": `drop ${way}`, "it is 1 s late": `delay 1s ${way}` }, () =>
      Math.max(0, sent - 1),
    );
  }

  /**
   * @param {Run} run
   * @param {Record<string, string>} faults Lines of a fault script without their time, by their words.
   * @param {() => number} time
   * @param {number} [node] It can be called.
   */
  whatIf(run, faults, time, node) {
    const output = html("pre", { class: "answer", "aria-live": "polite" });
    /** @param {string} fault */
    const branch = (fault) =>
      show(output, async () => {
        await openBranch(
          this.app,
          run,
          `at ${time()}us ${fault}`,
          `What if: ${fault} at ${seconds(time())}?`,
        );
        return "";
      });
    const buttons = Object.entries(faults).map(([words, fault]) => button(words, () => branch(fault), fault));
    const call =
      node !== undefined &&
      field("a global function: f(1)", (code) => branch(`call \`${code}\` on {${node}}`));
    return [
      html("h3", {}, "What if, from here on …"),
      html("div", { class: "buttons" }, buttons),
      html("div", { class: "buttons" }, field("any fault: loss 20%", branch), call),
      output,
    ];
  }
}
