%% The benches in which every process has a timer. Compiled and run by peer-erlang.ts:
%%   erl -noshell -pa DIRECTORY -run erlang_timers main QUESTION SIZE...
%% Prints one line a metric, `NAME VALUE`.
-module(erlang_timers).
-export([main/1]).

-define(LEAD_MS, 1000).
-define(SECOND_PHASE_MS, 150).
-define(CLUSTER, 30).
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
ask("tell", [Count, Rounds]) ->
    Gateways = [spawn(fun gateway/0) || _ <- lists:seq(1, Count div ?CLUSTER)],
    Agents = [spawn(fun() -> telling(Gateway) end) || Gateway <- Gateways, _ <- lists:seq(1, ?CLUSTER)],
    {[_ | Waits], [First | Later]} = lists:unzip([tell_round(Agents) || _ <- lists:seq(1, Rounds)]),
    lateness("first", First) ++ [{"later.wait", middle(Waits)} | lateness("later", lists:append(Later))];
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
    act_at(T, Agents).

act_at(T, Agents) ->
    [Agent ! {at, T} || Agent <- Agents],
    timer:sleep(max(0, T - erlang:monotonic_time(millisecond)) + ?QUIET_MS),
    [Agent ! {report, self()} || Agent <- Agents],
    [receive {late, Ms} -> Ms end || _ <- Agents].

acting() ->
    LateMs = wait_for_t(),
    receive {report, To} -> To ! {late, LateMs} end,
    acting().

wait_for_t() ->
    T = receive {at, At} -> At end,
    erlang:send_after(T, self(), act, [{abs, true}]),
    receive act -> erlang:monotonic_time(microsecond) / 1000 - T end.

middle(Values) ->
    lists:nth((length(Values) + 1) div 2, lists:sort(Values)).

lateness(Name, LateMs) ->
    Count = length(LateMs),
    Punctual = length([Ms || Ms <- LateMs, Ms =< ?TOLERANCE_MS]),
    [{Name ++ ".median", middle(LateMs)},
     {Name ++ ".within50", 100 * Punctual / Count}].

%% --- tell: all prepare and answer, and then each sends a message to its gateway at T ---

tell_round(Agents) ->
    CalledMs = erlang:monotonic_time(millisecond),
    [Agent ! {prepare, self()} || Agent <- Agents],
    [receive ready -> ok end || _ <- Agents],
    T = erlang:monotonic_time(millisecond) + ?SECOND_PHASE_MS,
    {T - CalledMs, act_at(T, Agents)}.

telling(Gateway) ->
    receive {prepare, From} -> From ! ready end,
    LateMs = wait_for_t(),
    Gateway ! {acted, self()},
    receive {report, To} -> To ! {late, LateMs} end,
    telling(Gateway).

gateway() ->
    receive {acted, _} -> gateway() end.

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
