// Installs the starter and the fleet on the host, as the files of a machine that cannot reach a registry.
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { onHost } from "./debian-image.ts";
import { ACCOUNT_KIND } from "./machine-ledger.ts";

const RUNTIME = fileURLToPath(new URL("../../runtime", import.meta.url));

/** The mocks of `examples/fleet/main.js` without its mesh, which systemd starts here. */
const MOCKS = `import { readFileSync } from "node:fs";
import { parse } from "yaml";
import { startService } from "./node_modules/mesh-30k/examples/fleet/services.js";

const { members } = parse(readFileSync("mesh.yaml", "utf8"))["remote-kinds"].service.http;
for (const [place, [name, member]] of Object.entries(members).entries())
  await startService(name, member.url ?? member, place);
`;

const MOCKS_UNIT = `[Service]
WorkingDirectory=/opt/mesh
ExecStart=/usr/bin/node mocks.js
[Install]
WantedBy=multi-user.target
`;

/** Writes the starter to `files/opt/app`, and the future contents of `/opt/mesh` to `files/root/fleet`. */
export async function installProjects(directory: string): Promise<void> {
  await onHost(
    directory,
    `mkdir -p files/opt files/root/fleet files/etc/systemd/system
    node "${RUNTIME}" init files/opt/app
    cd files/opt/app
    npm install --no-audit --prefer-offline
    cd ../../root/fleet
    npm init -y
    npm pkg set type=module
    npm install --no-audit --prefer-offline ../../opt/app/*.tgz
    cp node_modules/mesh-30k/examples/fleet/mesh.yaml .`,
  );
  appendFileSync(join(directory, "files/opt/app/kinds.js"), ACCOUNT_KIND);
  writeFileSync(join(directory, "files/root/fleet/mocks.js"), MOCKS);
  writeFileSync(join(directory, "files/etc/systemd/system/mocks.service"), MOCKS_UNIT);
}
