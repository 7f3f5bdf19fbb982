%% The scenes of bystanders-process.ts in which Processes each compute for Ms, without a transaction or a disk.
%% Prints the 99th percentile of the bystanders' answers, and the time of the heavy work, in ms.
-module(erlang_bystanders).
-export([main/1]).

-define(BYSTANDERS, 40).
-define(PERIOD_MS, 5).
-define(CALIBRATION, 100000000).

main(["compute", Processes, Ms]) ->
    process_flag(priority, high),
    {Micros, ok} = timer:tc(fun() -> count_down(?CALIBRATION) end),
    Steps = list_to_integer(Ms) * ?CALIBRATION * 1000 div Micros,
    Bystanders = list_to_tuple([spawn_link(fun echo/0) || _ <- lists:seq(1, ?BYSTANDERS)]),
    BeganMs = now_ms(),
    {_, Work} = spawn_monitor(fun() -> compute(list_to_integer(Processes), Steps) end),
    Calls = call_until(Work, Bystanders, BeganMs, 0),
    WorkMs = now_ms() - BeganMs,
    Times = lists:sort([receive {took, Took} -> Took end || _ <- lists:seq(1, Calls)]),
    io:format("p99 ~.3f~nwork ~.3f~n", [lists:nth(1 + 99 * (Calls - 1) div 100, Times), WorkMs]),
    halt(0).

compute(Processes, Steps) ->
    Monitors = [spawn_monitor(fun() -> count_down(Steps) end) || _ <- lists:seq(1, Processes)],
    [receive {'DOWN', _, process, _, normal} -> ok end || _ <- Monitors].

%% Returns the number of calls.
call_until(Work, Bystanders, BeganMs, Calls) ->
    DueMs = BeganMs + ?PERIOD_MS * Calls,
    receive
        {'DOWN', Work, process, _, normal} when Calls > 0 -> Calls
    after max(0, round(DueMs - now_ms())) ->
        element(1 + Calls rem ?BYSTANDERS, Bystanders) ! {self(), min(DueMs, now_ms())},
        call_until(Work, Bystanders, BeganMs, Calls + 1)
    end.

echo() ->
    receive {From, SinceMs} -> From ! {took, now_ms() - SinceMs} end,
    echo().

count_down(0) -> ok;
count_down(Left) -> count_down(Left - 1).

now_ms() -> erlang:monotonic_time(microsecond) / 1000.
