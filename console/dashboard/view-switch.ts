/** The switch that selects what cells are coloured by, and the legend below the map. */
import { button, byId, element, fill } from "./dom.ts";
import { type Palette, VIEWS, type View } from "./palette.ts";
import { capitalized } from "./words.ts";

/** The switch on the page. */
export interface ViewSwitch {
  /** Marks the view that is shown. */
  mark(view: View): void;
  /** Takes a view out of the switch, or puts it back. */
  offer(view: View, isOffered: boolean): void;
}

/** Makes a radio group with the standard keyboard behavior: one tab stop, and the arrows move. */
export function openViewSwitch(onView: (view: View) => void): ViewSwitch {
  const radios = VIEWS.map((view) =>
    button(capitalized(view), () => onView(view), { role: "radio" }),
  );
  byId("columns").append(...radios);
  byId("columns").addEventListener("keydown", (event) => {
    const step = event.key === "ArrowRight" ? 1 : event.key === "ArrowLeft" ? -1 : 0;
    if (step === 0) return;
    event.preventDefault();
    const offered = radios.filter(({ hidden }) => !hidden);
    const at = offered.indexOf(document.activeElement as HTMLButtonElement);
    const next = offered[(at + step + offered.length) % offered.length];
    next.focus();
    next.click();
  });
  return {
    mark(view) {
      for (const [at, radio] of radios.entries()) {
        radio.setAttribute("aria-checked", String(VIEWS[at] === view));
        radio.tabIndex = VIEWS[at] === view ? 0 : -1;
      }
    },
    offer: (view, isOffered) => radios[VIEWS.indexOf(view)].toggleAttribute("hidden", !isOffered),
  };
}

/** Shows the legend of a palette. */
export function showLegend({ ramp, legend }: Palette): void {
  const parts: HTMLElement[] = [];
  if (ramp !== undefined) {
    const scale = element("i", { class: "ramp" });
    scale.style.background = `linear-gradient(90deg, ${ramp.join(", ")})`;
    parts.push(element("span", {}, "0", scale, "800"));
  }
  for (const { word, colour } of legend) {
    const swatch = element("i");
    swatch.style.background = colour;
    parts.push(element("span", {}, swatch, word));
  }
  fill(byId("legend"), ...parts);
}
