%% The benches in which every process has a timer. Compiled and run by peer-erlang.ts:
%%   erl -noshell -pa DIRECTORY -run erlang_timers main QUESTION SIZE...
%% Prints one line a metric, `NAME VALUE`.
-module(erlang_timers).
-export([main/1]).

-define(LEAD_MS, 1000).
-define(QUIET_MS, 500).
-define(TOLERANCE_MS, 50).

main([Question | Sizes]) ->
    Metrics = ask(Question, [list_to_integer(Size) || Size <- Sizes]),
    [io:format("~s ~.3f~n", [Name, Value * 1.0]) || {Name, Value} <- Metrics],
    halt(0).

ask("act", [Count, Rounds]) ->
    Agents = [spawn(fun acting/0) || _ <- lists:seq(1, Count)],
    [First | Later] = [act_round(Agents) || _ <- lists:seq(1, Rounds)],
    lateness("first", First) ++ lateness("later", lists:append(Later)).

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
