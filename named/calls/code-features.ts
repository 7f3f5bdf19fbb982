/** What a call needs of a node's code, as text: `kind`, `kind.action`, or `kind@version` for a stored state. */
import type { NodeCode } from "../../api/mesh/node-api.ts";

/** A worker's report that it cannot run a call. The answer is whether the call should wait for another node. */
export interface FeatureRequest {
  readonly type: "missing feature";
  readonly sector: number;
  readonly feature: string;
}

/** A stored state has a higher version than its kind. */
export class NewerStateError extends Error {
  readonly feature: string;

  constructor(message: string, kind: string, version: number) {
    super(message);
    this.feature = `${kind}@${version}`;
  }
}

/** The feature that a call of this action needs. */
export function actionFeature(kind: string, action: unknown): string {
  return `${kind}.${typeof action === "string" ? action : ""}`;
}

/** Whether the feature is the version of a state. */
export function isVersion(feature: string): boolean {
  return /^[^.]*@/.test(feature);
}

/** Whether a node's code has the feature. */
export function supports(code: NodeCode | undefined, feature: string): boolean {
  const [kind] = feature.split(/[.@]/, 1);
  if (code === undefined || !Object.hasOwn(code.kinds, kind)) return false;
  const rest = feature.slice(kind.length + 1);
  return isVersion(feature)
    ? code.kinds[kind][0] >= Number(rest)
    : feature === kind || code.kinds[kind].includes(rest);
}
