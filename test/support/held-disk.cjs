// Preload it to get `holdDisk(true)`, after which no sync on any thread of the process returns until `holdDisk(false)`.
const fs = require("node:fs");
const { getEnvironmentData, setEnvironmentData } = require("node:worker_threads");

const held = getEnvironmentData("held disk") ?? new Int32Array(new SharedArrayBuffer(4));
setEnvironmentData("held disk", held);
const { fdatasyncSync } = fs;
fs.fdatasyncSync = (file) => {
  Atomics.wait(held, 0, 1);
  fdatasyncSync(file);
};
require("node:module").syncBuiltinESMExports();

globalThis.holdDisk = (isHeld) => {
  Atomics.store(held, 0, Number(isHeld));
  Atomics.notify(held, 0);
};
