/** The control socket of a mesh that a program has made with `createMesh`. */
import type { Socket } from "node:net";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { type Control, listenForConsoles } from "../control/control-server.ts";
import { makeFolders, socketPath } from "../process/socket-path.ts";
import { errorMessageOf } from "../terminal/exit.ts";
import type { EmbeddedConsole } from "./embedded-console.ts";

/**
 * Listens until the mesh begins to stop. Call it while the mesh has its data directory locked, so that a socket that is
 * already there is stale. Never rejects: with `warns`, a failure is a process warning.
 */
export async function serveControl(mesh: Mesh, warns: boolean): Promise<void> {
  const data = mesh.dataDir as string;
  let control: Control | undefined;
  let loading: Promise<typeof import("./embedded-console.ts")> | undefined;
  let opened: EmbeddedConsole | undefined;
  let isClosed = false;

  function warn(problem: string, error: unknown): void {
    const text = `${problem}: ${errorMessageOf(error)}; fix that, or pass control: false`;
    if (warns) process.emitWarning(text, { code: "MESH_NO_CONTROL" });
  }

  function serve(socket: Socket): () => void {
    let close = (): void => void socket.destroy();
    // On a small machine, the import takes longer than a client waits for a silent mesh. JSON ignores the space.
    if (opened === undefined) socket.write(" ");
    loading ??= import("./embedded-console.ts");
    loading
      .then(({ openEmbeddedConsole }) => {
        if (isClosed || socket.destroyed) return;
        opened ??= openEmbeddedConsole(mesh, warn);
        close = opened.serve(socket);
      })
      .catch((error) => {
        warn("the console could not be loaded", error);
        socket.destroy();
      });
    return () => close();
  }

  // Before the mesh unlocks the directory: afterwards the files may be those of the next mesh.
  function close(): void {
    if (isClosed) return;
    isClosed = true;
    void control?.close();
    opened?.close();
  }

  mesh.on("state", (state) => {
    if (state === "stopping") close();
  });
  try {
    const path = socketPath(data, process.env);
    makeFolders(data, path);
    if (["stopping", "stopped"].includes(mesh.status("node").state)) return;
    control = await listenForConsoles({ data, path, keepsProcessAlive: false, serve });
    if (isClosed) await control.close();
  } catch (error) {
    warn("mesh-30k commands cannot reach this mesh", error);
  }
}
