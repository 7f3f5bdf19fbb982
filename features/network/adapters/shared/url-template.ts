/** URL templates, with `{address}`, `{sector}`, `{cluster}` and `{agent}` filled in per agent. */

const PLACES = /\{(address|sector|cluster|agent)\}/g;

/** Whether a URL has placeholders, so that each agent has its own. */
export function isTemplate(url: string): boolean {
  return url.search(PLACES) >= 0;
}

/** The URL of the agent at `address`. */
export function addressed(template: string, address: string): string {
  const numbers = /^sector-(\d+)\/cluster-(\d+)\/agent-(\d+)$/.exec(address) ?? [];
  const [, sector = "", cluster = "", agent = ""] = numbers;
  const places: Readonly<Record<string, string>> = { address, sector, cluster, agent };
  return template.replaceAll(PLACES, (_whole, place: string) => places[place]);
}
