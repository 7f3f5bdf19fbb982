import { connectMesh } from "mesh-30k/client";
import { meshHooks } from "mesh-30k/react";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";

/** @type {import("mesh-30k/react").MeshHooks<typeof import("./kinds.js")>} */
const { MeshProvider, useAgent, useWatch } = meshHooks();
const mesh = await connectMesh();

function Lamp({ name }) {
  const { value, error } = useWatch("lamp", name, "status");
  const lamp = useAgent("lamp", name);
  if (value === undefined) return error?.message;
  return (
    <button
      type="button"
      style={{ padding: "2em", border: `1em solid ${value.color}` }}
      onClick={() => lamp.set(value.color === "gray" ? "gold" : "gray")}
    >
      {name}: {value.color} ({value.changes})
    </button>
  );
}

const allGreen = () => mesh.all("lamp", { at: "in 1s" }).set("green");

createRoot(document.querySelector("#root")).render(
  <StrictMode>
    <MeshProvider client={mesh}>
      <p id="lamps">
        <Lamp name="porch" />
        <Lamp name="hall" />
        <Lamp name="attic" />
      </p>
      <button id="all" type="button" onClick={allGreen}>
        All green in one second
      </button>
    </MeshProvider>
  </StrictMode>,
);
