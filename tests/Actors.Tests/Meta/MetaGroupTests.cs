using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol;
using Command = TiKvActors.Protocol.MetaCommand.Types;
using Query = TiKvActors.Protocol.MetaQuery.Types;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>Tests the meta group on nodes with real remoting and directories.</summary>
public sealed class MetaGroupTests : IAsyncDisposable
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private readonly TestCluster _group = new(
        """
        tikv.internal.region.log-compaction-threshold = 16 KiB
        tikv.region.log-limit = 64 KiB
        """
    );

    public ValueTask DisposeAsync() => _group.DisposeAsync();

    /// <summary>
    /// The first start needs all members, and later starts need any majority. No acknowledged event is lost, whichever
    /// member is missing.
    /// </summary>
    [Fact]
    public async Task Meta_group_serves_with_any_majority_after_all_members_have_met_once()
    {
        var one = _group.Nodes[0];
        var two = _group.Nodes[1];
        var three = _group.Nodes[2];
        one.Start();
        two.Start();
        foreach (var node in new[] { one, two })
        {
            await Eventually.TrueAsync(
                () => node.Tikv.Membership.Blocker.StartsWith($"127.0.0.1:{three.Port} did not respond"),
                "two nodes have met"
            );
            Assert.Null(node.Tikv.Engines?.MetaMembership);
        }

        three.Start();
        Assert.NotNull((await DoAsync(Append(1, "A"))).Result.Done);
        foreach (
            var unknown in new[]
            {
                new MetaRequest { Command = new MetaCommand() },
                new MetaRequest { Query = new MetaQuery() },
            }
        )
            Assert.Contains(
                "does not support",
                (await AskAsync(await MetaMembers.LeaderAsync(_group.Running), unknown)).Error.Message,
                StringComparison.Ordinal
            );

        for (var n = 2; n <= 4; n++)
        {
            var leader = await MetaMembers.LeaderAsync(_group.Running);
            await leader.StopAsync();
            // If an earlier attempt was written, this one is a duplicate.
            Assert.NotNull((await DoAsync(Append(n, "A"))).Result.Done);
            Assert.Equal("A", (await DoAsync(Append(n, "B"))).Result.Fenced.Writer);
            leader.Start();
        }

        await _group.StopAsync();
        three.Start();
        two.Start();
        Assert.Equal([1, 2, 3, 4], (await DoAsync(ReadAll())).QueryResult.Events.Select(e => e.SequenceNr));
        one.Start();
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
    }

    [Fact]
    public async Task Member_behind_the_compacted_log_catches_up_by_a_snapshot()
    {
        _group.Start();
        await DoAsync(Append(1, "A"));
        var leader = await MetaMembers.LeaderAsync(_group.Running);
        var lagging = _group.Nodes.First(n => n != leader);
        var last = (await MetaMembers.StatusAsync(lagging))!.LastIndex;
        await lagging.StopAsync();
        var written = 1;
        await Eventually.TrueAsync(
            async () =>
            {
                await DoAsync(Append(++written, "A", 8 << 10));
                return (await MetaMembers.StatusAsync(leader))!.TruncatedIndex > last;
            },
            "the log is compacted past what the lagging member has"
        );
        lagging.Start();
        await MetaMembers.AllAreEqualAsync(_group.Nodes);
        Assert.Equal(written, (await DoAsync(ReadAll())).QueryResult.HighestSequenceNr);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Member_of_an_earlier_group_takes_no_part_in_a_new_group_at_the_same_addresses()
    {
        var one = _group.Nodes[0];
        var two = _group.Nodes[1];
        var three = _group.Nodes[2];
        _group.Start();
        for (var n = 1; n <= 5; n++)
            await DoAsync(Append(n, "old"));
        await _group.StopAsync();
        foreach (var node in new[] { one, two })
        {
            Directory.Delete(node.DataDirectory, true);
            node.Config += $"\n{TestCluster.JoinList([one.Port, two.Port])}";
            node.Start();
        }

        await DoAsync(Append(1, "new"));
        // Member 3 still belongs to the old group. It expects the other old members at these addresses, and its log is
        // longer than theirs.
        three.Start();
        await Eventually.TrueAsync(
            () =>
                one
                    .Log.Of("TKA301")
                    .Concat(two.Log.Of("TKA301"))
                    .Any(l => l.Contains("another meta group", StringComparison.Ordinal)),
            "the new members refuse what the old one sends"
        );
        Assert.Equal(["new"], (await DoAsync(ReadAll())).QueryResult.Events.Select(e => e.Writer));
        Assert.Null((await MetaMembers.StatusAsync(three))!.Leader);
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Copy_of_a_member_ends_when_the_original_answers(bool copyIsFirst)
    {
        _group.Start();
        await DoAsync(Append(1, "A"));
        var original = _group.Nodes[1];
        await Task.WhenAll(_group.Nodes.Select(node => node.IsAdmittedAsync()));
        // With a majority, the copy would become the member if the original were slow to start.
        await _group.StopAsync();
        original.TakeImage();
        var directory = original.DataDirectory + ".copy";
        Directory.Move(original.DataDirectory + ".image", directory);
        await using var copy = new TestNode(2, TestCluster.FreePorts(1)[0], directory, _group.Config);
        foreach (var node in copyIsFirst ? [copy, original] : new[] { original, copy })
        {
            node.Start();
            await node.Tikv.Started;
        }

        var reason = (await copy.Tikv.Removed.WaitAsync(TimeSpan.FromSeconds(60))).Reason;
        Assert.Contains(
            $"member 2 of the meta group runs at 127.0.0.1:{original.Port}",
            reason,
            StringComparison.Ordinal
        );
        // Member 1 has a majority only with the original member 2.
        _group.Nodes[0].Start();
        await _group.Nodes[0].IsAdmittedAsync();
        Assert.NotNull((await DoAsync(Append(2, "A"))).Result.Done);
        Assert.False(original.Tikv.Removed.IsCompleted);
    }

    private static MetaRequest Append(long sequenceNr, string writer, int bytes = 1)
    {
        var e = new MetaEvent
        {
            SequenceNr = sequenceNr,
            Writer = writer,
            Payload = ByteString.CopyFrom(new byte[bytes]),
        };
        var append = new Command.AppendEvents { PersistenceId = "x", Events = { e } };
        return new MetaRequest { Command = new MetaCommand { AppendEvents = append } };
    }

    private static MetaRequest ReadAll()
    {
        var read = new Query.ReadEvents
        {
            PersistenceId = "x",
            ToSequenceNr = long.MaxValue,
            MaxEvents = 1000,
            MaxBytes = 1 << 20,
        };
        return new MetaRequest { Query = new MetaQuery { ReadEvents = read } };
    }

    private static Task<MetaResponse> AskAsync(TestNode node, MetaRequest request)
    {
        request.TimeoutMillis = (ulong)_timeout.TotalMilliseconds;
        return node.System.ActorSelection("/user/tikv/meta").Ask<MetaResponse>(request, _timeout);
    }

    /// <summary>Asks the running members in turn until one answers.</summary>
    private Task<MetaResponse> DoAsync(MetaRequest request) =>
        Eventually.NotNullAsync(
            async () =>
            {
                foreach (var node in _group.Nodes.Where(n => n.IsRunning && n.Tikv.Parts?.Member is not null))
                {
                    if (await AskAsync(node, request) is { Error: null } response)
                        return response;
                }

                return null;
            },
            "a member responds"
        );
}
