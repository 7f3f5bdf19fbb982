// Preload with --import: the process gets a SIGINT as soon as `salvage` has begun to write.
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";

const { mkdirSync } = fs;
fs.mkdirSync = (path, options) => {
  if (String(path).endsWith(join("restore.part", "journal"))) process.kill(process.pid, "SIGINT");
  return mkdirSync(path, options);
};
syncBuiltinESMExports();
