import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { type ActsAheadPorts, checkActsAhead } from "../orchestrator/acts-ahead.ts";
import { type Forecasts, questionOf } from "../orchestrator/forecasts.ts";
import { defaultQuorum, planGather, planOperation } from "../orchestrator/operation-plan.ts";
import { type AgendaRecord, loadsAgents } from "./agenda-record.ts";

/** Time that an operation gets to load its named agents, and for a `prepare` that is not measured yet, ms. */
export const LOAD_MS = 50_000;

/** What a record's selection has at the moment. */
export interface Survey {
  readonly selected: number;
  /** The time that its slowest agent and the workers need, ms. */
  readonly longestMs: number;
  /** How long before T it has to begin, ms. Infinity if it has to begin at once. */
  readonly noticeMs: number;
}

/** Looks at the selections of records. A plan's operations mostly have the same one, so a survey is kept until {@link forget}. */
export class SelectionSurveys {
  readonly #ports: ActsAheadPorts & { readonly forecasts: Forecasts };
  readonly #surveys = new Map<string, Survey>();

  constructor(ports: ActsAheadPorts & { readonly forecasts: Forecasts }) {
    this.#ports = ports;
  }

  /** Throws InvalidOptionError, MESH_NOBODY and MESH_UNSUPPORTED, as the operation would if it began now. */
  of(record: AgendaRecord): Survey {
    if (record.all !== undefined)
      return { selected: 0, longestMs: 0, noticeMs: loadsAgents(record) ? LOAD_MS : Infinity };
    const { request, operation } = record;
    const { readyBy, payloadWeight, aheadMs } = operation;
    const asksPeople = record.options.peopleTimeoutMs !== undefined;
    const key = JSON.stringify([request.selection, readyBy, payloadWeight, aheadMs]);
    const survey = getOrCreate(this.#surveys, key, () => this.#survey(record));
    return asksPeople ? { ...survey, noticeMs: Infinity } : survey;
  }

  forget(): void {
    this.#surveys.clear();
  }

  #survey({ operation, options, request }: AgendaRecord): Survey {
    const { thread, selector, forecasts } = this.#ports;
    const { topology, remoteSigns } = thread.view;
    const nowMs = thread.ports.clock.nowMs();
    const plan = planOperation(operation, nowMs);
    const agents = selector.selected(options.select, plan.requiresCapabilities);
    checkActsAhead(this.#ports, plan, { agents, shut: new Int32Array(0) });
    const settings = planGather(options, defaultQuorum(request.strategy));
    const longestMs = forecasts.longestMs(questionOf(plan, settings, agents, nowMs));
    // Devices are told T at once, because they may be offline later.
    const hasDevices = agents.some(
      (row) => isNamedRow(topology, row) && remoteSigns.hasRemote[row] !== 0,
    );
    const noticeMs = hasDevices ? Infinity : (plan.aheadMs ?? 0) + 2 * longestMs;
    return { selected: agents.length, longestMs, noticeMs };
  }
}
