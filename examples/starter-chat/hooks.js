import { chatHooks } from "mesh-30k/ai/react";
import { meshHooks } from "mesh-30k/react";

/** @type {import("mesh-30k/react").MeshHooks<typeof import("./kinds.js")>} */
const hooks = meshHooks();
export const { MeshProvider, useAgent, useFind } = hooks;
export const { useChat } = chatHooks(hooks);
