// Answers every message with READY.
import { defineAgent } from "../../dist/index.js";

export default defineAgent({ init: () => null, receive() {} });
