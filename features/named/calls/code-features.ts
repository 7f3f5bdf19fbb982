/**
 * A feature is something that a node's code must have to run a call, as text: `kind`, `kind.action`, `kind.#field`
 * for a field of its index, `kind@version` for a stored state, or `#runtime@format` for the runtime's own stored data. Nodes of every release compare features
 * with the kinds that each node publishes, so the runtime is listed there like a kind.
 */
import type { NodeCode } from "../../../base/api/mesh/node-api.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";

/** The runtime's entry among a node's kinds. No kind can have this name. */
const RUNTIME = "#runtime";
/**
 * Raise this whenever a release stores something for named agents that the previous release cannot continue in the
 * same way. 2 adds records with the results of clients' calls, and 3 those with deleted fields.
 */
const RUNTIME_FORMAT = 3;

/** The entry of a node whose kinds have signals. Other code would continue a run without its signals. */
const SIGNALS = "#signals";
const SIGNAL_FORMAT = 1;

/** The feature that stored data needs if this release does not know its format. */
export const NEWER_RUNTIME: string = `${RUNTIME}@${RUNTIME_FORMAT + 1}`;

/** A worker's report that it cannot run a call. Main answers with a {@link FeatureStatus}. */
export interface FeatureRequest {
  readonly type: "missing feature";
  readonly sector: number;
  readonly feature: string;
}

/**
 * - `available`: another node has the feature or has not published its kinds yet. For a kind or an action, it is enough
 *   that a node had it recently.
 * - `absent`: a node that has left recently had this version, and may be restarting.
 * - `awaited`: no node has this version or is expected back with it, but a stored state proves that such code exists.
 * - `unknown`: no node has it.
 */
export type FeatureStatus = "available" | "absent" | "awaited" | "unknown";

/** Stored data was written by newer code: a higher version of its kind, or a later release of the runtime. */
export class NewerStateError extends Error {
  readonly feature: string;

  constructor(message: string, feature: string) {
    super(message);
    this.feature = feature;
  }
}

/** The feature that a call of this action needs. */
export function actionFeature(kind: string, action: unknown): string {
  return `${kind}.${typeof action === "string" ? action : ""}`;
}

/** The feature that a query on this field needs. */
export function fieldFeature(kind: string, field: string): string {
  return `${kind}.#${field}`;
}

/** The feature that a stored state of this version needs. */
export function versionFeature(kind: string, version: number): string {
  return `${kind}@${version}`;
}

/** Whether the feature is the version of stored data. */
export function isVersion(feature: string): boolean {
  return /^[^.]*@/.test(feature);
}

/** What a node with these kinds publishes. */
export function publishedKinds(kinds: readonly KindOutline[]): NodeCode["kinds"] {
  const hasSignals = kinds.some(({ actions }) =>
    Object.values(actions).some(({ signal }) => signal),
  );
  return Object.fromEntries([
    ...kinds.map(({ name, version, actions, index = [] }) => [
      name,
      [version, ...Object.keys(actions), ...index.map((field) => `#${field}`)],
    ]),
    [RUNTIME, [RUNTIME_FORMAT]],
    ...(hasSignals ? [[SIGNALS, [SIGNAL_FORMAT]]] : []),
  ]);
}

/** The features that a node needs in order to read all that a node with these kinds may store. */
export function storedFeatures(kinds: NodeCode["kinds"]): string[] {
  return Object.entries(kinds)
    .filter(([kind, [version]]) => kind === RUNTIME || kind === SIGNALS || version > 1)
    .map(([kind, [version]]) => versionFeature(kind, version));
}

/** Whether a node with these kinds has the feature. False if its kinds are not known. */
export function supports(kinds: NodeCode["kinds"] | undefined, feature: string): boolean {
  const [kind] = feature.split(/[.@]/, 1);
  if (kinds === undefined || !Object.hasOwn(kinds, kind)) return false;
  const rest = feature.slice(kind.length + 1);
  return isVersion(feature)
    ? kinds[kind][0] >= Number(rest)
    : feature === kind || kinds[kind].includes(rest);
}
