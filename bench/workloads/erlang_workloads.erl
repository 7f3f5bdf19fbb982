%% The workloads of workload.ts in Erlang; the number of runs comes first, then the sizes in the order of their fields.
%% Prints the median time of the later half of the runs, in ms. A wrong result fails a match.
-module(erlang_workloads).
-export([main/1]).

-define(GROUP, 30).

main([Kind | Numbers]) ->
    [Runs | Sizes] = [list_to_integer(Number) || Number <- Numbers],
    Run = prepare(Kind, Sizes),
    Times = [begin pause(Kind, Sizes), time_ns(Run) end || _ <- lists:seq(1, Runs)],
    io:format("ms ~.6f~n", [median(lists:nthtail(Runs div 2, Times)) / 1.0e6]),
    halt(0).

pause("paced", [PauseMs, _Asks]) -> timer:sleep(PauseMs);
pause(_, _) -> ok.

time_ns(Run) ->
    Start = erlang:monotonic_time(nanosecond),
    Run(),
    erlang:monotonic_time(nanosecond) - Start.

%% Of an even count, the mean of the middle two, as in tinybench.
median(Values) ->
    Sorted = lists:sort(Values),
    Count = length(Sorted),
    (lists:nth((Count + 1) div 2, Sorted) + lists:nth(Count div 2 + 1, Sorted)) / 2.

%% Spawns the actors, and returns a function that runs the workload once.
prepare("ring", [Actors, _Threads, Hops]) ->
    Main = self(),
    [First | Rest] = Ring = spawn_many(Actors, fun(_) -> receive Next -> ring(Next, Main) end end),
    lists:foreach(fun({Pid, Next}) -> Pid ! Next end, lists:zip(Ring, Rest ++ [First])),
    fun() -> First ! {hop, Hops}, 0 = collect(1) end;
prepare("counter", [Messages]) ->
    Main = self(),
    fun() ->
        Counter = spawn_link(fun() -> counter(1, 0, Main) end),
        spawn_link(fun() -> producer(Counter, 0, Messages) end),
        true = collect(1) =:= sum_below(Messages)
    end;
prepare("heartbeats", [Count, Rounds]) ->
    Main = self(),
    Leads = spawn_many(Count, fun(_) -> lead(spawn_many(?GROUP, fun member/1), Rounds, Main) end),
    fun() -> send_all(Leads, lead), true = collect(Count) =:= Count * ?GROUP * Rounds end;
prepare("asks", [Actors, Each]) ->
    Main = self(),
    Servers = spawn_many(Actors, fun(_) -> echo() end),
    fun() ->
        [spawn_link(fun() -> Main ! {done, ask(Server, 0, Each)} end) || Server <- Servers],
        true = collect(Actors) =:= Actors * Each
    end;
prepare("paced", _) ->
    Server = spawn_link(fun echo/0),
    fun() -> 1 = ask(Server, 0, 1) end;
prepare("cascade", [Sectors, Rounds]) ->
    Root = tree([Sectors, 10, ?GROUP]),
    Agents = Sectors * 10 * ?GROUP,
    fun() -> [begin Root ! {down, self()}, Agents = collect(1) end || _ <- lists:seq(1, Rounds)] end.

spawn_many(Count, Body) -> [spawn_link(fun() -> Body(I) end) || I <- lists:seq(1, Count)].

send_all(Pids, Message) -> lists:foreach(fun(Pid) -> Pid ! Message end, Pids).

%% The sum of the next Count results.
collect(Count) -> collect(Count, 0).
collect(0, Sum) -> Sum;
collect(Count, Sum) -> receive {done, Value} -> collect(Count - 1, Sum + Value) end.

sum_below(Count) -> Count * (Count - 1) div 2.

xorshift(Seed) ->
    A = (Seed bxor (Seed bsl 13)) band 16#ffffffff,
    B = A bxor (A bsr 17),
    (B bxor (B bsl 5)) band 16#ffffffff.

ring(Next, Main) ->
    receive
        {hop, 0} -> Main ! {done, 0};
        {hop, N} -> Next ! {hop, N - 1}
    end,
    ring(Next, Main).

producer(_, Of, Of) -> ok;
producer(Counter, N, Of) -> Counter ! {add, N, Of}, producer(Counter, N + 1, Of).

counter(Count, Sum, Main) ->
    receive
        {add, N, Count} -> Main ! {done, Sum + N};
        {add, N, _} -> counter(Count + 1, Sum + N, Main)
    end.

member(Seed) ->
    Next = xorshift(Seed),
    receive {poll, Lead} -> Lead ! {beat, Next band 16#ffff, Next bsr 28} end,
    member(Next).

lead(Members, Rounds, Main) ->
    receive lead -> Main ! {done, poll(Members, 0, ?GROUP * Rounds)} end,
    lead(Members, Rounds, Main).

poll(_, Beats, Beats) -> Beats;
poll(Members, Beats, Total) ->
    Beats rem ?GROUP =:= 0 andalso send_all(Members, {poll, self()}),
    receive {beat, _, _} -> poll(Members, Beats + 1, Total) end.

echo() -> receive {echo, From, N} -> From ! {echoed, N + 1} end, echo().

ask(_, Each, Each) -> Each;
ask(Server, N, Each) ->
    Server ! {echo, self(), N},
    receive {echoed, Next} -> Next = N + 1, ask(Server, Next, Each) end.

tree([]) -> spawn_link(fun leaf/0);
tree([Width | Below]) ->
    Children = [tree(Below) || _ <- lists:seq(1, Width)],
    spawn_link(fun() -> relay(Children, Width) end).

leaf() -> receive {down, From} -> From ! {done, 1} end, leaf().

relay(Children, Width) ->
    receive {down, From} -> send_all(Children, {down, self()}), From ! {done, collect(Width)} end,
    relay(Children, Width).
