import type { CutDeadLetter } from "../../../../base/api/mesh/cut.ts";
import { attempt } from "../../../../base/coordination/primitives/values.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import type { OpenedOrphan } from "./orphaned-journals.ts";
import { readdressed } from "./other-shape.ts";

/** The dead letters of a lost node's journal, with this node's rows, and independent of that journal's shapes. */
export function movedLetters({ orphan }: OpenedOrphan, topology: Topology): CutDeadLetter[] {
  const codec = PayloadCodec.forwarding();
  const from = orphan.topology ?? topology;
  return orphan.letters.map((letter) => {
    // It may be a dead letter because it cannot be decoded. It then keeps its bytes.
    const value = attempt(() => orphan.decode(letter));
    const payload = value === undefined ? letter.payload : { bytes: codec.encodeBytes(value) };
    return readdressed({ ...letter, payload }, value, from, topology);
  });
}
