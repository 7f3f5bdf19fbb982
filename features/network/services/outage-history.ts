/** The stored outages of all members, also of those that other nodes probe or that have been removed. */
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { keyOfName, kindOfName } from "../../../base/api/named/name.ts";
import type { OutageQuery, ServiceOutage } from "../../../base/api/named/services.ts";
import type { KeyRecords } from "../devices/key-records.ts";
import type { MemberSource } from "./member-source.ts";
import { keptOutages, type OutageRecord, type StoredOutage } from "./outage-log.ts";

/** What the history reads. */
export interface HistorySources {
  readonly records: Pick<KeyRecords, "outages" | "withOutages">;
  /** By kind. */
  readonly bridges: ReadonlyMap<string, Pick<MemberSource, "enrolment" | "supervisor">>;
  /** Ms since the epoch. */
  readonly wallMs: () => number;
  readonly retentionDateMs?: (retentionMs: number) => number;
}

/** See `Services.outages`. */
export async function listOutages(
  sources: HistorySources,
  { service, fromMs = 0 }: OutageQuery,
): Promise<ServiceOutage[]> {
  const { records, bridges } = sources;
  const kinds = [...bridges.keys()];
  if (service !== undefined && !(service.includes(":") && bridges.has(kindOfName(service))))
    throw new InvalidOptionError(
      "service",
      service,
      `a service, such as ${kinds[0]}:auth, or ${kinds[0]}:*`,
    );
  const namesOf = async (kind: string): Promise<string[]> => [
    ...(await records.withOutages(kind)),
    ...(bridges.get(kind)?.supervisor.services.keys() ?? []),
  ];
  const isOne = service !== undefined && keyOfName(service) !== "*";
  const wanted = service === undefined ? kinds : [kindOfName(service)];
  const names = isOne ? [service] : (await Promise.all(wanted.map(namesOf))).flat();
  const lists = await Promise.all(
    Array.from(new Set(names), async (name) =>
      keptOutages(await outagesOf(sources, name), sources).map((each) => ({
        service: name,
        ...each,
      })),
    ),
  );
  const all = lists.flat();
  if (isOne && all.length === 0 && !bridges.get(wanted[0])?.enrolment.valid.has(service))
    throw new InvalidOptionError(
      "service",
      service,
      `a member of remoteKinds.${wanted[0]}.http.members, or a container of its docker`,
    );
  return all.filter(({ endMs = fromMs }) => endMs >= fromMs).sort((a, b) => b.startMs - a.startMs);
}

async function outagesOf(
  { records, bridges }: HistorySources,
  name: string,
): Promise<readonly StoredOutage[]> {
  const own = bridges.get(kindOfName(name))?.supervisor.services.get(name)?.log;
  if (own?.isLoaded) return own.outages;
  return (await records.outages<OutageRecord>(name)).value?.outages ?? [];
}
