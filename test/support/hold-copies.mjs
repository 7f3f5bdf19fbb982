// Preload with --import: a `copyFile` copies, prints a line and then takes a minute to return, like that of a huge file.
import promises from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const { copyFile } = promises;
promises.copyFile = async (...args) => {
  await copyFile(...args);
  console.log("copying");
  await sleep(60_000);
};
syncBuiltinESMExports();
