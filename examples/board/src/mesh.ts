import { meshHooks } from "mesh-30k/react";
import type * as kinds from "../kinds.ts";

export type Kinds = typeof kinds;
export const { MeshProvider, useAgent, useEvents, useWatch } = meshHooks<Kinds>();
