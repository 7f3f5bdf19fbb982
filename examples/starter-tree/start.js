// `npm start`: runs `mesh-30k start --config mesh.yaml`, which reads MESH_DATA itself.
// With a PostgreSQL database, the plant is one of several nodes that share its agents.
const { DATABASE_URL } = process.env;
if (DATABASE_URL === "") throw new Error("DATABASE_URL is empty: set it to a URL, or unset it");
if (DATABASE_URL !== undefined) {
  process.env.MESH_STORE ||= DATABASE_URL;
  process.env.MESH_JOIN ||= "store";
}
process.argv.splice(2, 0, "start", "--config", "mesh.yaml");
await import(new URL("runtime/index.js", import.meta.resolve("mesh-30k/package.json")).href);
