// The token-checking agent, also under the names of a tree's roles.
export { default, default as hub, default as sensor } from "./token-checking-agent.mjs";
