using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage;

namespace TiKvActors.Cluster.Tests.Meta;

/// <summary>Tests calls to the meta group. The tests set the time.</summary>
public sealed class PendingMetaCallsTests
{
    private static readonly MetaMember[] _members =
    [
        .. Enumerable.Range(1, 3).Select(i => new MetaMember { Id = (ulong)i, Address = $"host-{i}:1" }),
    ];

    private readonly PendingMetaCalls<string> _calls = new(_members, nearest: 1);
    private TimeSpan _now = TimeSpan.FromHours(1);

    [Fact]
    public void Calls_go_to_the_nearest_member_first_and_then_to_the_leader_that_it_names()
    {
        Call("a");
        var first = Attempt(to: 2);
        Assert.Equal(10_000UL, first.TimeoutMillis);
        Respond(first, NotLeader(3));
        Done(Attempt(to: 3), "a");
        Call("b");
        Done(Attempt(to: 3), "b");
        Assert.Null(_calls.NextEvent);
    }

    /// <summary>
    /// The call follows a leader that only the newer table contains, and no longer asks members that were removed.
    /// </summary>
    [Fact]
    public void Pending_call_follows_a_change_of_the_members()
    {
        Call("a");
        var first = Attempt(to: 2);
        _calls.SetMembers([_members[1], new MetaMember { Id = 4, Address = "host-4:1" }]);
        Respond(first, NotLeader(4));
        var second = Attempt(to: 4);
        _calls.SetMembers([new MetaMember { Id = 5, Address = "host-5:1" }]);
        Respond(second, NotLeader(0));
        Nothing();
        Pass(MetaCallTimes.RetryBackoff);
        Done(Attempt(to: 5), "a");
    }

    [Fact]
    public void Members_are_tried_in_turn_with_a_pause_while_there_is_no_leader()
    {
        Call("a");
        foreach (var to in new[] { 2, 3, 1, 2 })
        {
            Respond(Attempt(to), to == 1 ? RegionErrors.RegionNotInitialized(MetaRegion.Id) : NotLeader(0));
            Nothing();
            Pass(MetaCallTimes.RetryBackoff);
        }

        Done(Attempt(to: 3), "a");
    }

    [Fact]
    public void Members_that_name_each_other_as_leader_are_retried_only_after_a_pause()
    {
        Call("a");
        var attempts = 0;
        for (var to = 2; _calls.Attempts.Count > 0; attempts++, to = 5 - to)
            Respond(Attempt(to), NotLeader(5 - (ulong)to));
        Assert.Equal(_members.Length, attempts);
        Pass(MetaCallTimes.RetryBackoff);
        Assert.Single(_calls.Attempts);
    }

    [Fact]
    public void Busy_or_full_member_is_retried()
    {
        Call("a");
        foreach (
            var error in new[]
            {
                RegionErrors.ServerIsBusy("x", TimeSpan.Zero),
                RegionErrors.DiskFull(2, "x"),
                RegionErrors.UndeterminedResult("x"),
            }
        )
        {
            Respond(Attempt(to: 2), error);
            Nothing();
            Pass(MetaCallTimes.RetryBackoff);
        }

        Done(Attempt(to: 2), "a");
    }

    [Fact]
    public void Late_response_of_a_member_that_timed_out_still_completes_the_call()
    {
        Call("a");
        var silent = Attempt(to: 2);
        Pass(MetaCallTimes.AttemptTimeout);
        var second = Attempt(to: 3);
        // An error of the attempt that timed out does not affect the current attempt.
        Respond(silent, NotLeader(1));
        Nothing();
        Done(silent, "a");
        Respond(second, error: null);
        Assert.Empty(_calls.Outcomes);
    }

    [Fact]
    public void Member_that_lost_its_connection_is_avoided_until_it_is_reachable_again()
    {
        Call("a");
        var first = Attempt(to: 2);
        _calls.Lost("host-2:1", _now);
        Nothing();
        Pass(MetaCallTimes.RetryBackoff);
        var second = Attempt(to: 3);
        // A member that has not noticed the loss yet still names member 2 as the leader.
        Respond(second, NotLeader(2));
        var third = Attempt(to: 3);
        Respond(third, NotLeader(1));
        Done(Attempt(to: 1), "a");
        Call("b");
        Respond(Attempt(to: 1), NotLeader(2));
        Respond(Attempt(to: 3), NotLeader(0));
        _calls.Found("host-2:1");
        Pass(MetaCallTimes.RetryBackoff);
        Respond(Attempt(to: 1), NotLeader(2));
        Done(Attempt(to: 2), "b");
        Assert.NotEqual(0UL, first.Id);
    }

    [Fact]
    public void Request_is_sent_again_when_a_member_begins_to_accept_requests()
    {
        Call("a");
        Attempt(to: 2);
        _calls.Opened("host-3:1", _now);
        Pass(MetaCallTimes.RetryBackoff);
        Nothing();
        _calls.Opened("host-2:1", _now);
        Pass(MetaCallTimes.RetryBackoff);
        Done(Attempt(to: 2), "a");
    }

    [Fact]
    public void Members_are_retried_when_all_of_them_have_lost_their_connections()
    {
        Call("a");
        Attempt(to: 2);
        foreach (var member in _members)
            _calls.Lost(member.Address, _now);
        Pass(MetaCallTimes.RetryBackoff);
        Done(Attempt(to: 2), "a");
    }

    [Fact]
    public void Calls_with_the_same_key_run_one_after_another_and_other_calls_do_not_wait()
    {
        Call("a 1");
        Call("a 2");
        Call("b 1");
        var a = _calls.Attempts[0].Request;
        var b = _calls.Attempts[1].Request;
        Assert.Equal(2, _calls.Attempts.Count);
        _calls.Attempts.Clear();
        Done(b, "b 1");
        Nothing();
        Done(a, "a 1");
        Done(Attempt(to: 2), "a 2");
    }

    [Fact]
    public void Call_fails_at_its_deadline_with_the_last_known_error()
    {
        Call("a 1");
        Respond(Attempt(to: 2), RegionErrors.DiskFull(2, "2 MiB left"));
        Pass(MetaCallTimes.Deadline / 2);
        Attempt(to: 2);
        Call("a 2");
        Pass(MetaCallTimes.Deadline / 2 - TimeSpan.FromTicks(1));
        Assert.Empty(_calls.Outcomes);
        _calls.Attempts.Clear();
        Pass(TimeSpan.FromTicks(1));
        var failed = Assert.Single(_calls.Outcomes);
        Assert.Equal("a 1", failed.Caller);
        Assert.Contains("within 10 s (member ", failed.Failure!.Message, StringComparison.Ordinal);
        Assert.Contains(
            "whether it has stored the change is unknown",
            failed.Failure!.Message,
            StringComparison.Ordinal
        );
        _calls.Outcomes.Clear();
        // The next call has its own deadline.
        Assert.Equal(5000UL, Assert.Single(_calls.Attempts).Request.TimeoutMillis);
        Pass(MetaCallTimes.Deadline);
        Assert.Equal("a 2", Assert.Single(_calls.Outcomes).Caller);
        Assert.Null(_calls.NextEvent);
    }

    [Fact]
    public void Member_gets_all_the_time_left_until_the_deadline()
    {
        Call("a");
        foreach (var left in new[] { 10_000, 8000, 6000, 4000, 2000 })
        {
            Assert.Equal((ulong)left, Assert.Single(_calls.Attempts).Request.TimeoutMillis);
            _calls.Attempts.Clear();
            Assert.Empty(_calls.Outcomes);
            Pass(MetaCallTimes.AttemptTimeout);
        }

        Assert.Single(_calls.Outcomes);
        Assert.Empty(_calls.Attempts);
    }

    [Fact]
    public void Oversized_command_fails_immediately()
    {
        Call("a");
        Respond(Attempt(to: 2), RegionErrors.RaftEntryTooLarge(MetaRegion.Id, 9, 8));
        Assert.Contains("too large", Assert.Single(_calls.Outcomes).Failure!.Message, StringComparison.Ordinal);
        Assert.Null(_calls.NextEvent);
    }

    /// <summary>
    /// Members send any response, late or never. Each call has one outcome, no later than its deadline, and calls with
    /// the same key succeed in order.
    /// </summary>
    [Fact]
    public void Calls_end_exactly_once_and_by_their_deadline_in_random_histories()
    {
        for (var seed = 1; seed <= 300; seed++)
        {
            var random = new Random(seed);
            var calls = new PendingMetaCalls<(int Key, int Number)>(_members, random.Next(3));
            var begun = new Dictionary<(int, int), TimeSpan>();
            var last = new int[3];
            var late = new List<MetaRequest>();
            var now = TimeSpan.Zero;
            var numbers = 0;
            while (numbers < 60 || calls.NextEvent is not null || calls.Outcomes.Count > 0)
            {
                if (numbers < 60 && random.Next(3) == 0)
                {
                    var caller = (Key: random.Next(3), Number: ++numbers);
                    begun.Add(caller, now);
                    calls.Start($"{caller.Key}", new MetaRequest { Command = new MetaCommand() }, caller, now);
                }

                late.AddRange(calls.Attempts.Select(a => a.Request));
                calls.Attempts.Clear();
                while (late.Count > 0 && random.Next(2) == 0)
                {
                    var at = random.Next(late.Count);
                    calls.Receive(
                        random.Next(4) switch
                        {
                            0 => new MetaResponse { Id = late[at].Id, Result = new MetaResult() },
                            1 => new MetaResponse { Id = late[at].Id, Error = NotLeader((ulong)random.Next(5)) },
                            2 => new MetaResponse
                            {
                                Id = late[at].Id,
                                Error = RegionErrors.ServerIsBusy("x", TimeSpan.Zero),
                            },
                            _ => new MetaResponse { Id = 1_000_000, Result = new MetaResult() },
                        },
                        now
                    );
                    if (random.Next(3) > 0)
                        late.RemoveAt(at);
                }

                var address = _members[random.Next(3)].Address;
                if (random.Next(4) == 0)
                    calls.Lost(address, now);
                else
                    calls.Found(address);

                foreach (var outcome in calls.Outcomes)
                {
                    Assert.True(
                        begun.Remove(outcome.Caller, out var since),
                        $"seed {seed}: {outcome.Caller} ended twice"
                    );
                    Assert.InRange(now - since, TimeSpan.Zero, MetaCallTimes.Deadline);
                    Assert.True(
                        outcome.Failure is null || now - since == MetaCallTimes.Deadline,
                        $"seed {seed}: {outcome.Caller} failed before its deadline"
                    );
                    Assert.True(
                        outcome.Failure is not null || outcome.Caller.Number > last[outcome.Caller.Key],
                        $"seed {seed}: {outcome.Caller} came late"
                    );
                    if (outcome.Failure is null)
                        last[outcome.Caller.Key] = outcome.Caller.Number;
                }

                calls.Outcomes.Clear();
                var step = TimeSpan.FromMilliseconds(random.Next(700));
                now = calls.NextEvent is { } next && next < now + step ? next : now + step;
                calls.Advance(now);
            }

            Assert.Empty(begun);
        }
    }

    private static Error NotLeader(ulong leader) =>
        RegionErrors.NotLeader(MetaRegion.Id, leader == 0 ? null : new Peer { Id = leader, StoreId = leader });

    /// <param name="caller">The caller's name; its first letter is the key.</param>
    private void Call(string caller) =>
        _calls.Start(caller[..1], new MetaRequest { Command = new MetaCommand() }, caller, _now);

    private MetaRequest Attempt(int to)
    {
        var attempt = Assert.Single(_calls.Attempts);
        Assert.Equal((ulong)to, attempt.To.Id);
        _calls.Attempts.Clear();
        return attempt.Request;
    }

    private void Nothing()
    {
        Assert.Empty(_calls.Attempts);
        Assert.Empty(_calls.Outcomes);
    }

    /// <param name="error">The error of the response; null if the request succeeded.</param>
    private void Respond(MetaRequest attempt, Error? error)
    {
        var response = new MetaResponse { Id = attempt.Id };
        if (error is null)
            response.Result = new MetaResult { Done = new MetaResult.Types.Done() };
        else
            response.Error = error;
        _calls.Receive(response, _now);
    }

    private void Done(MetaRequest attempt, string caller)
    {
        Respond(attempt, error: null);
        var outcome = Assert.Single(_calls.Outcomes);
        Assert.Equal(caller, outcome.Caller);
        Assert.NotNull(outcome.Response);
        _calls.Outcomes.Clear();
    }

    private void Pass(TimeSpan time)
    {
        _now += time;
        Assert.True(
            _calls.NextEvent is null || _calls.NextEvent <= _now || _calls.Attempts.Count == 0,
            "time has passed, and nobody saw it"
        );
        _calls.Advance(_now);
    }
}
