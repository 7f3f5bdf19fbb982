%% The bench working-day, which operations/working-day.ts describes. Compiled and run by peer-erlang.ts:
%%   erl -noshell -pa DIRECTORY -run erlang_day main tells|across|events LINES GAP_MS SETTLE_MS AHEAD_MS ROUND...
%% Each ROUND is start, gap, pause or neighbours. Prints one line a metric, `NAME VALUE`; those of a round begin with its index.
-module(erlang_day).
-export([main/1]).

-define(VALVES, 29).
-define(BEAT_MS, 5000).
-define(READINGS_MS, 500).
-define(READINGS, 5).
-define(SECOND_PHASE_MS, 150).
-define(QUIET_MS, 500).
-define(TOLERANCE_MS, 50).
-define(NEIGHBOURS, 3).
-define(COMPUTING, "console.log(); for (const end = Date.now() + 20_000; Date.now() < end; );").

main([Effect | Args]) ->
    {Sizes, Rounds} = lists:split(4, Args),
    [Lines, GapMs, SettleMs, AheadMs] = [list_to_integer(Size) || Size <- Sizes],
    {Gateways, OfLines} = lists:unzip([line() || _ <- lists:seq(1, Lines)]),
    Valves = lists:append(OfLines),
    Listener = spawn(fun() -> gateway({}, 0, #{}, []) end),
    All = list_to_tuple(Gateways),
    [Valve ! {receiver, case Effect of
                            "tells" -> Gateway;
                            "across" -> element(rand:uniform(Lines), All);
                            "events" -> Listener
                        end}
     || {Gateway, OfLine} <- lists:zip(Gateways, OfLines), Valve <- OfLine],
    Results = [cascade([Listener | Gateways], Valves, AheadMs, await_round(Round, GapMs, SettleMs)) || Round <- Rounds],
    [io:format("~b.~s ~.3f~n", [Index, Name, Value * 1.0])
     || {Index, Metrics} <- lists:zip(lists:seq(0, length(Results) - 1), Results), {Name, Value} <- Metrics],
    io:format("peak ~.3f~n", [peak_kib() / 1024]),
    halt(0).

%% Does what precedes a cascade, and returns the number of processes that compute next to it.
await_round("start", _, SettleMs) -> timer:sleep(SettleMs), 0;
await_round("gap", GapMs, _) -> timer:sleep(GapMs), 0;
await_round("neighbours", GapMs, _) -> timer:sleep(GapMs), ?NEIGHBOURS;
await_round("pause", _, SettleMs) ->
    [erlang:garbage_collect(Process) || Process <- processes()],
    FromMs = processor_ms(),
    timer:sleep(SettleMs),
    io:format("cpu ~.3f~n", [100 * (processor_ms() - FromMs) / SettleMs]),
    0.

%% User and system time of all threads, in Linux's ticks of 10 ms.
processor_ms() ->
    Ticks = lists:sublist(string:split(read_proc("stat"), " ", all), 14, 2),
    10 * lists:sum([binary_to_integer(Each) || Each <- Ticks]).

peak_kib() ->
    {match, [Kib]} = re:run(read_proc("status"), "VmHWM:\\s+(\\d+)", [{capture, [1], binary}]),
    binary_to_integer(Kib).

read_proc(Name) ->
    {ok, File} = file:open("/proc/self/" ++ Name, [read, raw, binary]),
    {ok, Text} = file:read(File, 4096),
    ok = file:close(File),
    Text.

cascade(Receivers, Valves, AheadMs, NeighbourCount) ->
    Neighbours = start_neighbours(NeighbourCount),
    CalledMs = erlang:monotonic_time(millisecond),
    [Valve ! {prepare, self()} || Valve <- Valves],
    [receive ready -> ok end || _ <- Valves],
    T = erlang:monotonic_time(millisecond) + ?SECOND_PHASE_MS + AheadMs,
    [Valve ! {at, T - AheadMs, T} || Valve <- Valves],
    timer:sleep(max(0, T - erlang:monotonic_time(millisecond)) + ?QUIET_MS),
    LateMs = lists:sort(reports(Valves)),
    EffectsMs = effects(Receivers, length(Valves), []),
    [os:cmd("kill " ++ integer_to_list(Pid)) || Pid <- Neighbours],
    Count = length(Valves),
    Count = length(EffectsMs),
    [{acted, 100 * length(LateMs) / Count},
     {effect, lists:nth((Count + 1) div 2, EffectsMs)},
     {arrived, lists:last(EffectsMs)},
     {within50, 100 * length([Ms || Ms <- EffectsMs, Ms =< ?TOLERANCE_MS]) / Count},
     {median, lists:nth((Count + 1) div 2, LateMs)},
     {wait, T - CalledMs}].

%% Asks the receivers until all effects have arrived.
effects(_, Count, Known) when length(Known) >= Count -> lists:sort(Known);
effects(Receivers, Count, Known) -> effects(Receivers, Count, lists:append([Known | reports(Receivers)])).

reports(Agents) ->
    [Agent ! {report, self()} || Agent <- Agents],
    [receive {late, Ms} -> Ms end || _ <- Agents].

%% Returns their process ids when they have all begun to compute.
start_neighbours(Count) ->
    Ports = [open_port({spawn_executable, os:find_executable("node")}, [{args, ["-e", ?COMPUTING]}])
             || _ <- lists:seq(1, Count)],
    [receive {Port, {data, _}} -> element(2, erlang:port_info(Port, os_pid)) end || Port <- Ports].

line() ->
    Gateway = spawn(fun() -> receive {valves, All} -> start(?READINGS_MS), gateway(All, 0, #{}, []) end end),
    Valves = [spawn(fun() -> receive {receiver, To} -> start(?BEAT_MS), valve({Gateway, To}, 0.5, none) end end) || _ <- lists:seq(1, ?VALVES)],
    Gateway ! {valves, list_to_tuple(Valves)},
    {Gateway, Valves}.

start(PeriodMs) ->
    due_at(erlang:monotonic_time(millisecond) + rand:uniform(PeriodMs)).

due_at(DueMs) ->
    erlang:send_after(DueMs, self(), {due, DueMs}, [{abs, true}]).

since(T) ->
    erlang:monotonic_time(microsecond) / 1000 - T.

gateway(Valves, Sent, Pressures, LateMs) ->
    receive
        {beat, From, Bar} -> gateway(Valves, Sent, Pressures#{From => Bar}, LateMs);
        {due, DueMs} ->
            due_at(DueMs + ?READINGS_MS),
            [element((Sent + I) rem ?VALVES + 1, Valves) ! {reading, rand:uniform()} || I <- lists:seq(1, ?READINGS)],
            gateway(Valves, Sent + ?READINGS, Pressures, LateMs);
        {opened, T} -> gateway(Valves, Sent, Pressures, [since(T) | LateMs]);
        {report, To} -> To ! {late, LateMs}, gateway(Valves, Sent, Pressures, [])
    end.

%% A valve reports only once it has acted.
valve({Gateway, Receiver} = Peers, Bar, LateMs) ->
    receive
        {reading, Next} -> valve(Peers, Next, LateMs);
        {due, DueMs} -> due_at(DueMs + ?BEAT_MS), Gateway ! {beat, self(), Bar}, valve(Peers, Bar, LateMs);
        {prepare, From} -> From ! ready, valve(Peers, Bar, none);
        {at, ActMs, T} -> erlang:send_after(ActMs, self(), {act, ActMs, T}, [{abs, true}]), valve(Peers, Bar, LateMs);
        {act, T, T} -> Ms = since(T), Receiver ! {opened, T}, valve(Peers, Bar, Ms);
        {act, ActMs, T} -> Ms = since(ActMs), erlang:send_after(T, Receiver, {opened, T}, [{abs, true}]), valve(Peers, Bar, Ms);
        {report, To} when LateMs =/= none -> To ! {late, LateMs}, valve(Peers, Bar, LateMs)
    end.
