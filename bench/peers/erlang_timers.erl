%% The benches in which every process has a timer. Compiled and run by peer-erlang.ts:
%%   erl -noshell -pa DIRECTORY -run erlang_timers main QUESTION SIZE...
%% Prints one line a metric, `NAME VALUE`.
-module(erlang_timers).
-export([main/1]).

-define(LEAD_MS, 1000).
-define(QUIET_MS, 500).
-define(TOLERANCE_MS, 50).
-define(PHASE_STEP, 7919).
-define(TICK_MS, 10).

main([Question | Sizes]) ->
    Metrics = ask(Question, [list_to_integer(Size) || Size <- Sizes]),
    [io:format("~s ~.3f~n", [Name, Value * 1.0]) || {Name, Value} <- Metrics],
    halt(0).

ask("act", [Count, Rounds]) ->
    Agents = [spawn(fun acting/0) || _ <- lists:seq(1, Count)],
    [First | Later] = [act_round(Agents) || _ <- lists:seq(1, Rounds)],
    lateness("first", First) ++ lateness("later", lists:append(Later));
ask("heartbeats", [Clusters, Members, PeriodMs, Periods]) ->
    StartMs = erlang:monotonic_time(millisecond),
    Leads = [cluster(Number, Members, PeriodMs, StartMs) || Number <- lists:seq(0, Clusters - 1)],
    timer:sleep(Periods * PeriodMs),
    Before = beats(Leads),
    FromMs = processor_ms(),
    timer:sleep(Periods * PeriodMs),
    UsedMs = processor_ms() - FromMs,
    [{"cpu", 1000 * UsedMs / (beats(Leads) - Before)}, {"share", 100 * UsedMs / (Periods * PeriodMs)}].

%% --- act: each process sets a timer for T, and reads the clock when it fires ---

act_round(Agents) ->
    T = erlang:monotonic_time(millisecond) + ?LEAD_MS,
    [Agent ! {at, T} || Agent <- Agents],
    timer:sleep(?LEAD_MS + ?QUIET_MS),
    [Agent ! {report, self()} || Agent <- Agents],
    [receive {late, Ms} -> Ms end || _ <- Agents].

acting() ->
    T = receive {at, At} -> At end,
    erlang:send_after(T, self(), act, [{abs, true}]),
    LateMs = receive act -> erlang:monotonic_time(microsecond) / 1000 - T end,
    receive {report, To} -> To ! {late, LateMs} end,
    acting().

lateness(Name, LateMs) ->
    Count = length(LateMs),
    Punctual = length([Ms || Ms <- LateMs, Ms =< ?TOLERANCE_MS]),
    [{Name ++ ".median", lists:nth((Count + 1) div 2, lists:sort(LateMs))},
     {Name ++ ".within50", 100 * Punctual / Count}].

%% --- heartbeats: each member sends its figures to its lead from its own timer ---

cluster(Number, Members, PeriodMs, StartMs) ->
    Lead = spawn(fun() -> lead(0, #{}) end),
    [spawn(fun() -> member(Lead, Id, 0, StartMs + Id * ?PHASE_STEP rem PeriodMs, PeriodMs) end)
     || Id <- lists:seq(Number * Members + 1, (Number + 1) * Members)],
    Lead.

member(Lead, Id, Beats, DueMs, PeriodMs) ->
    erlang:send_after(DueMs, self(), due, [{abs, true}]),
    receive due -> ok end,
    Noise = (Id + Beats) * 16#9e3779b1 band 16#ffffffff,
    Lead ! {beat, Id, (Noise band 16#ffff) / 100, Noise bsr 28},
    member(Lead, Id, Beats + 1, DueMs + PeriodMs, PeriodMs).

lead(Beats, Scores) ->
    receive
        {beat, From, LatencyMs, Queue} -> lead(Beats + 1, Scores#{From => LatencyMs * (1 + Queue / 10)});
        {count, To} -> To ! {beats, Beats}, lead(Beats, Scores)
    end.

beats(Leads) ->
    [Lead ! {count, self()} || Lead <- Leads],
    lists:sum([receive {beats, Beats} -> Beats end || _ <- Leads]).

%% User and system time of all threads, from Linux's /proc. statistics(runtime) leaves out the latter.
processor_ms() ->
    {ok, File} = file:open("/proc/self/stat", [read, raw, binary]),
    {ok, Line} = file:read(File, 4096),
    ok = file:close(File),
    Ticks = lists:sublist(string:split(Line, " ", all), 14, 2),
    ?TICK_MS * lists:sum([binary_to_integer(Each) || Each <- Ticks]).
