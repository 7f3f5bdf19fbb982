import { defineKind, type Kind } from "../../index.ts";

/** A named agent that does as little as the fleet's devices. */
export const lamp: Kind = defineKind({ state: () => ({}), actions: { flash: () => 1 } });
