// A node with the options in its argument, in a process that a test can pause or kill.
import { createMesh } from "../../dist/index.js";
import { answerRequests } from "./answer-requests.mjs";

const mesh = await createMesh(JSON.parse(process.argv[2]));

answerRequests({ stop: () => mesh.stop() });
