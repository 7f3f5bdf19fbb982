%% The questions of the benches, asked of Erlang. Compiled and run by peer-erlang.ts:
%%   erl -noshell -pa DIRECTORY -run erlang_peer main QUESTION SIZE...
%% Prints one line a metric, `NAME VALUE`. Proves its answers by matching: a wrong one is a crash, and a
%% crash is a failed bench.
-module(erlang_peer).
-export([main/1]).
-behaviour(gen_server). % and a supervisor: see init/1
-export([init/1, start_agent/2, handle_call/3, handle_cast/2]).

main([Question | Sizes]) ->
    logger:set_primary_config(level, none),
    try ask(Question, [list_to_integer(Size) || Size <- Sizes]) of
        Metrics ->
            [io:format("~s ~.3f~n", [Name, Value * 1.0]) || {Name, Value} <- Metrics],
            halt(0)
    catch
        Class:Reason:Stack ->
            io:format(standard_error, "~p: ~p~n~p~n", [Class, Reason, Stack]),
            halt(1)
    end.

ask("spawn", [Small, Large]) -> spawned("30k", Small) ++ spawned("1M", Large);
ask("restart", [Clusters, AgentsPerCluster]) -> restart(Clusters, AgentsPerCluster).

now_ns() -> erlang:monotonic_time(nanosecond).

%% --- spawn: until each has said that it is there ---

spawned(Name, Count) ->
    erlang:garbage_collect(),
    Before = erlang:memory(total),
    Main = self(),
    Start = now_ns(),
    Pids = [spawn(fun() -> Main ! here, receive stop -> Main ! gone end end)
            || _ <- lists:seq(1, Count)],
    [receive here -> ok end || _ <- Pids],
    Nanoseconds = now_ns() - Start,
    erlang:garbage_collect(),
    Bytes = (erlang:memory(total) - Before) / Count,
    [Pid ! stop || Pid <- Pids],
    [receive gone -> ok end || _ <- Pids],
    [{"ms." ++ Name, Nanoseconds / 1.0e6}, {"bytes." ++ Name, Bytes}].

%% --- restart: a supervisor a cluster; the first agent of each crashes ---

restart(Clusters, AgentsPerCluster) ->
    register(bench, self()),
    Supervisors = [begin
        {ok, Pid} = supervisor:start_link(?MODULE, {cluster, Cluster, AgentsPerCluster}),
        Pid
    end || Cluster <- lists:seq(1, Clusters)],
    Up = [receive {up, Cluster, Agent, Pid} -> {Cluster, Agent, Pid} end
          || Cluster <- lists:seq(1, Clusters), Agent <- lists:seq(1, AgentsPerCluster)],
    Victims = [Pid || {_, 1, Pid} <- Up],
    Clusters = length(Victims),
    Start = now_ns(),
    [gen_server:cast(Pid, crash) || Pid <- Victims],
    Back = [receive {up, _, 1, Pid} -> 1 = gen_server:call(Pid, which), Pid end || _ <- Victims],
    Nanoseconds = now_ns() - Start,
    Clusters = length(lists:usort(Back)),
    Clusters = length(Supervisors),
    [{"ms", Nanoseconds / 1.0e6}].

init({cluster, Cluster, Agents}) ->
    {ok, {#{strategy => one_for_one, intensity => 10, period => 10},
          [#{id => Agent, start => {?MODULE, start_agent, [Cluster, Agent]}}
           || Agent <- lists:seq(1, Agents)]}};
init({agent, Cluster, Agent}) ->
    bench ! {up, Cluster, Agent, self()},
    {ok, Agent}.

start_agent(Cluster, Agent) -> gen_server:start_link(?MODULE, {agent, Cluster, Agent}, []).

handle_call(which, _, Agent) -> {reply, Agent, Agent}.

handle_cast(crash, _) -> exit(crashed).
