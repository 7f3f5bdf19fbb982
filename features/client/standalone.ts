/** The entry of `mesh-30k/client/standalone.js`, for devices. `connectMesh` has a separate file. */
export * from "./exports.ts";
export { createGateway, joinMesh } from "./index.ts";
