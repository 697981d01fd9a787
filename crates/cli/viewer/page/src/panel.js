// The panel at the right. It shows the selection; without one the search, the explanation or the event summary.

/** @import { App } from "#app" */
import { fill, html } from "#dom";
import { lackNote } from "#lists";
import { messagePanel } from "#panel-message";
import { nodePanel } from "#panel-node";
import { explanationPanel, searchPanel, summaryPanel } from "#panel-run";

/** While the run plays, the panel of a node changes at this interval, so that its links can be clicked. */
const PLAYING_MILLISECONDS = 250;

export class Panel {
  /** @param {App} app */
  constructor(app) {
    this.app = app;
    this.element = html("div", { class: "details" });
    /** @type {unknown[]} The values from which the content follows. */
    this.subject = [];
    this.drawnAt = 0;
    /** Changes when a server sends messages. */
    this.fetched = "";
    /** @type {Element | undefined} */
    this.current = undefined;
  }

  draw() {
    const { app, element } = this;
    const { run, node, message } = app.selection;
    const subject = [run, node, message, app.search, app.isExplaining, app.isFutureHidden];
    const isNew = subject.some((value, index) => value !== this.subject[index]);
    const fetched = `${run.messages.length} ${app.fetchStatus} ${app.completeSearches.size} ${app.missingPacket}`;
    const isDue = !app.player.isPlaying || performance.now() - this.drawnAt > PLAYING_MILLISECONDS;
    if (isNew || fetched !== this.fetched || (node && isDue)) {
      const scrolled = isNew ? 0 : element.scrollTop;
      fill(element, this.content());
      element.scrollTop = scrolled;
      this.fetched = fetched;
      [this.subject, this.drawnAt] = [subject, performance.now()];
    }
    element.classList.toggle("future-hidden", app.isFutureHidden);
    element.classList.toggle("explaining", app.isExplaining);
    this.markTime();
  }

  content() {
    const { app } = this;
    const { run, node, message } = app.selection;
    const origin = app.search ? `“${app.search.words}”` : app.isExplaining ? "Explanation" : "Event summary";
    const back = html(
      "button",
      { class: "link", onclick: () => app.select({ run: app.run }) },
      `‹ ${origin}`,
    );
    const which = app.runs.length > 1 && html("p", { class: "dim" }, run.data.title ?? "As it was");
    if (message) return [back, which, ...messagePanel(app, run, message)];
    if (node) return [back, which, ...nodePanel(app, run, node)];
    if (app.missingPacket) return [back, lackNote(app, run, `This page lacks message ${app.missingPacket}.`)];
    if (app.search) return searchPanel(app, app.search);
    return app.isExplaining ? explanationPanel(app) : summaryPanel(app);
  }

  /** Marks the events that are still to come, and keeps the last one in sight. */
  markTime() {
    const items = [...this.element.querySelectorAll("li")].filter((item) => item.dataset.at !== undefined);
    const past = items.filter((item) => Number(item.dataset.at) <= this.app.time);
    const current = past.sort((a, b) => Number(a.dataset.at) - Number(b.dataset.at)).at(-1);
    for (const item of items) {
      item.classList.toggle("later", Number(item.dataset.at) > this.app.time);
      item.classList.toggle("now", item === current);
    }
    if (current !== this.current && !this.app.isExplaining) current?.scrollIntoView({ block: "nearest" });
    this.current = current;
  }
}
