import { RefusalError } from "../../base/api/actor/refusal.ts";

/** Ends a turn whose message may have had its effect outside the mesh. A tell becomes the dead letter `uncertain`. */
export class UncertainRefusal extends RefusalError {}
