// Writes deploy/postgres-*.sql from the schemas in the code: npm run docs:sql

import { writeFileSync } from "node:fs";
import { schemaSql } from "../base/platform/databases/postgres-migrations.ts";
import { AGENTS_SCHEMA } from "../features/named/stores/postgres-schema.ts";
import { NODES_SCHEMA } from "../features/network/nodes/postgres/schema.ts";
import { LOG_SCHEMA } from "../supervisors/conflicts/store/postgres-schema.ts";

writeFileSync(new URL("../deploy/postgres-tables.sql", import.meta.url), schemaSql(LOG_SCHEMA));
writeFileSync(new URL("../deploy/postgres-agents.sql", import.meta.url), schemaSql(AGENTS_SCHEMA));
writeFileSync(new URL("../deploy/postgres-nodes.sql", import.meta.url), schemaSql(NODES_SCHEMA));
