/** The event stream: newest first, with a filter. */
import { isAddress } from "../address-search.ts";
import { byId, element, note } from "../dom.ts";
import type { MeshSize } from "../layout.ts";
import { type FeedEvent, KEPT_PER_KIND } from "../wire.ts";
import { clockTime, count } from "../words.ts";

/** A sign as well as a colour, and a word for screen readers. */
const SIGNS = { failure: "✕", warning: "▲", info: "●" } as const;

/** Shows events. Rows are added and updated in place, so focus and scroll position survive. */
export class EventsPanel {
  /** Once it is known: which subjects are names of its tree. */
  size: MeshSize | undefined;
  readonly #list = byId("events");
  readonly #filter = byId<HTMLSelectElement>("events-filter");
  /** By id, oldest first. */
  readonly #rows = new Map<number, { event: FeedEvent; item: HTMLElement }>();
  readonly #open: (address: string) => void;

  /** `open` is called with the address that the user picks. */
  constructor(open: (address: string) => void) {
    this.#open = open;
    this.#filter.addEventListener("change", () => this.#applyFilter());
  }

  /** Forgets all events: a new connection may be to a new process, whose ids start again. */
  clear(): void {
    this.#rows.clear();
    this.#list.replaceChildren();
    this.#applyFilter();
  }

  /** Adds new events and updates the count of repeated ones. `nowMs` is the mesh's date. */
  add(events: readonly FeedEvent[], nowMs: number): void {
    for (const event of events.toSorted((a, b) => a.id - b.id)) {
      const item = this.#rows.get(event.id)?.item ?? this.#prepend(event, nowMs);
      this.#rows.set(event.id, { event, item });
      const others = event.isWidespread ? "and others, " : "";
      const repeats = item.querySelector(".repeats") as HTMLElement;
      repeats.textContent = event.count > 1 ? `${others}${count(event.count)} times` : "";
    }
    this.#trim();
    this.#applyFilter();
  }

  #prepend(
    { severity, kind, atMs, title, subject, detail }: FeedEvent,
    nowMs: number,
  ): HTMLElement {
    const item = element(
      "li",
      { "data-severity": severity, "data-kind": kind },
      element("span", { class: "sign", role: "img", "aria-label": severity }, SIGNS[severity]),
      element(
        "div",
        {},
        element("b", {}, title),
        " ",
        this.#subject(subject, kind !== "operation" && kind !== "quorum"),
        " ",
        element("span", { class: "repeats" }),
        detail ? note("caption", detail) : undefined,
      ),
      element("time", { datetime: new Date(atMs).toISOString() }, clockTime(atMs, nowMs)),
    );
    this.#list.prepend(item);
    return item;
  }

  #subject(subject: string | undefined, mayBeAddress: boolean): HTMLElement | undefined {
    if (subject === undefined) return undefined;
    if (!mayBeAddress || !isAddress(subject, this.size))
      return element("span", { class: "mono" }, subject);
    const link = element("a", { href: "#agent-panel", class: "mono" }, subject);
    link.addEventListener("click", (event) => {
      event.preventDefault();
      this.#open(subject);
    });
    return link;
  }

  #trim(): void {
    const kept = new Map<string, number>();
    for (const { event, item } of [...this.#rows.values()].reverse()) {
      const place = (kept.get(event.kind) ?? 0) + 1;
      kept.set(event.kind, place);
      if (place <= KEPT_PER_KIND) continue;
      item.remove();
      this.#rows.delete(event.id);
    }
  }

  #applyFilter(): void {
    const { value } = this.#filter;
    let shown = 0;
    for (const { event, item } of this.#rows.values()) {
      item.hidden = value !== "all" && value !== event.kind && value !== event.severity;
      if (!item.hidden) shown++;
    }
    const empty = byId("events-empty");
    empty.hidden = shown > 0;
    empty.textContent = this.#rows.size === 0 ? "No events yet." : "No events match this filter.";
    this.#list.hidden = shown === 0;
  }
}
