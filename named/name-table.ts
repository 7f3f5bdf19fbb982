export * from "../thread/name-table.ts";
