using Akka.Actor;
using Akka.Streams;
using Akka.Streams.Dsl;
using TiKvActors.Actors.Nodes;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Hosting.Tests.ActorMessages;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using KeyRange = TiKvActors.Client.KeyRange;

namespace TiKvActors.Hosting.Tests.Watches;

[Collection<SharedPlayground>]
public sealed class GrpcWatchTests(SharedPlayground cluster) : WatchTests(cluster, Transport.Grpc);

[Trait("Tier", "Full")]
[Collection<SharedPlayground>]
public sealed class ActorMessageWatchTests(SharedPlayground cluster) : WatchTests(cluster, Transport.ApplicationSystem);

public abstract class WatchTests(SharedPlayground cluster, Transport transport) : RowTestBase, IAsyncDisposable
{
    private readonly TestClients _clients = new();

    public async ValueTask DisposeAsync()
    {
        await _clients.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task Watch_delivers_the_current_values_and_then_the_changes_of_its_range()
    {
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        var large = new string('x', 1000);
        await CommitAsync(client, ("a", "0"), ("k1", large));
        await using var watch = await TestWatch.BeginAsync(
            client,
            new() { CurrentValues = true, PreviousValues = true },
            KeyRange.Prefix("k")
        );
        await using var key = await TestWatch.BeginAsync(client, new() { KeysOnly = true }, KeyRange.Key("k1"));

        await CommitAsync(client, ("k1", ""), ("l", "0"));
        await CommitAsync(client, ("k10", large));
        await CommitAsync(client, ("k1", null));

        // An immediate watch keeps the order of each key's changes, but not the order between keys.
        await watch.CatchUpAsync(client);
        Assert.Equal(
            [$"Put k1 {large}", $"Put k1 was {large}", "Delete k1 was ", $"Put k10 {large}"],
            watch.Changes.OrderBy(change => change.Key.ToString(), StringComparer.Ordinal).Select(TestWatch.TextOf)
        );
        Assert.Equal(["Put k1", "Delete k1"], await key.CatchUpAsync(client));
    }

    [Fact]
    public async Task Ordered_watch_has_whole_transactions_across_splits_and_resumes_after_any_of_them()
    {
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        await using var watch = await TestWatch.BeginAsync(client, new() { Ordered = true });
        await using var immediate = await TestWatch.BeginAsync(client);

        for (var i = 0; i < 12; i++)
        {
            await CommitAsync(client, ("a", $"{i}"), ("z", $"{i}"));
            if (i % 4 == 1)
                await client.Admin.Regions.SplitAsync([$"m{i}"], KeyKind.Transactional);
        }

        var all = Enumerable.Range(0, 12).SelectMany(i => new[] { $"Put a {i}", $"Put z {i}" }).ToList();
        Assert.Equal(all, await watch.CatchUpAsync(client));
        Assert.All(watch.Seen, update => Assert.Equal(2, update.Changes.Count));
        Assert.Equal(all.OrderBy(text => text[4]), (await immediate.CatchUpAsync(client)).OrderBy(text => text[4]));
        var options = new WatchOptions
        {
            Ordered = true,
            From = WatchCursor.Parse($"{watch.Seen[2].Cursor}"),
            MaxBufferBytes = 2000,
        };
        await using var resumed = new TestWatch(client, options);
        Assert.Equal(all[6..], await resumed.CatchUpAsync(client));
    }

    [Fact]
    public async Task Watcher_that_stands_still_holds_up_neither_writers_nor_other_watchers_and_misses_nothing()
    {
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        var value = new string('x', 1 << 19);
        await using var slow = await TestWatch.BeginAsync(client);
        await using var quick = await TestWatch.BeginAsync(client, new() { KeysOnly = true });

        // More than a store queues for one watcher.
        for (var i = 0; i < 40; i++)
        {
            await CommitAsync(client, ("k", $"{i:00}{value}"));
            await quick.UntilAsync(update => update.Changes.Count > 0);
        }

        Assert.Equal(
            Enumerable.Range(0, 40).Select(i => $"Put k {i:00}"),
            (await slow.CatchUpAsync(client)).Select(text => text[..8])
        );
    }

    [Fact]
    public async Task Range_deletion_is_an_event_and_fails_only_the_older_cursors_of_its_keys()
    {
        // Nothing may split or move here. A watcher that resubscribes during the deletion loses its history.
        await using var steady = await PlaygroundProcess.StartAsync(
            "--ephemeral --stores 1 --set tikv.pd.split-keyspaces=off"
        );
        var (name, client) = await steady.CreateKeyspaceAsync();
        var before = new WatchOptions { From = WatchCursor.At(await client.Admin.GetTimestampAsync()), Ordered = true };
        await using var watch = await TestWatch.BeginAsync(client, before);

        await CommitAsync(client, ("b", "1"), ("z", "1"));
        await DestroyRangeAsync(client, name, "a", "c");
        await CommitAsync(client, ("b", "2"));

        Assert.Equal(["Put b 1", "Put z 1", "DeleteRange a c", "Put b 2"], await watch.CatchUpAsync(client));
        await using var after = new TestWatch(client, before with { From = watch.Seen[1].Cursor });
        Assert.Equal(["Put b 2"], await after.CatchUpAsync(client));
        await using var beside = new TestWatch(client, before, KeyRange.Key("z"));
        Assert.Equal(["Put z 1"], await beside.CatchUpAsync(client));
        await Assert.ThrowsAsync<HistoryLostException>(() => TestWatch.BeginAsync(client, before));
    }

    [Fact]
    public async Task Bulk_load_and_flashback_appear_as_transactions()
    {
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        await using var watch = await TestWatch.BeginAsync(client, new() { Ordered = true, MaxBufferBytes = 60_000 });
        var empty = await client.Admin.GetTimestampAsync();

        await client.Imports.LoadAsync(RowsToLoad, new() { Transactional = true });
        await client.Backups.FlashbackAsync("k000", "k002", empty);

        Assert.Equal(
            [.. Rows.Select(row => $"Put {row.Key} {row.Value}"), "Delete k000", "Delete k001"],
            await watch.CatchUpAsync(client)
        );
        Assert.Equal([true, false, false], watch.Seen.Select(update => update.IsPartial));
    }

    [Fact]
    public async Task Raw_watch_gets_a_reset_with_the_current_values_after_a_gap()
    {
        // A leader transfer would cause a reset, too.
        await cluster.RunAsync(0, "ctl", "scheduler", "pause", "balance-leader", "120");
        var (_, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        await client.Admin.Regions.SplitAsync(["a", "z"], KeyKind.Raw);
        await using var watch = await TestWatch.BeginAsync(client, new() { Raw = true }, new KeyRange("b", "f"));

        await client.Raw.PutAsync("b", "1", TimeSpan.FromHours(1));
        await client.Raw.DeleteAsync("c");
        await client.Raw.DeleteRangeAsync("d", "x");
        await watch.UntilAsync(_ => watch.Changes.Count() == 3);
        await client.Admin.Regions.SplitAsync(["m"], KeyKind.Raw);
        await watch.UntilAsync(update => update.Kind == UpdateKind.Progress);

        Assert.Equal(
            ["Put b 1", "Delete c", "DeleteRange d f", "Reset b f", "Put b 1"],
            watch.Changes.Select(TestWatch.TextOf)
        );
        Assert.InRange((watch.Changes.First().ExpiresAt!.Value - DateTimeOffset.UtcNow).TotalMinutes, 58, 61);
        await cluster.RunAsync(0, "ctl", "scheduler", "resume", "balance-leader");
    }

    [Fact]
    public async Task Watch_names_the_transaction_that_it_waits_for_and_outlasts_a_dead_client()
    {
        var (name, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        await using var watch = await TestWatch.BeginAsync(client, new() { Ordered = true });
        var held = await KeyInAsync(client, name, "held");

        var startTs = await HoldAsync(client, name, "held");
        await AbandonAsync(client, await KeyInAsync(client, name, "a"), await KeyInAsync(client, name, "b"));
        await watch.UntilAsync(update =>
            update.WaitingFor?.Contains($"transaction {startTs} with primary key") == true
        );
        await SendAsync(client, held, new BatchRollbackRequest { StartVersion = startTs, Keys = { held } });

        Assert.Equal(["Delete a", "Put b left"], await watch.CatchUpAsync(client));
    }

    [Fact]
    public async Task Source_and_command_deliver_the_changes_after_a_cursor()
    {
        var (name, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        var start = await client.Admin.GetTimestampAsync();
        await CommitAsync(client, ("k\t1", "a"));
        await CommitAsync(client, ("k\t1", null));
        using var system = ActorSystem.Create("watcher");

        var changes = await client
            .WatchSource(KeyRange.All, new() { From = WatchCursor.At(start) })
            .SelectMany(update => update.Changes)
            .Take(2)
            .RunWith(Sink.Seq<KeyChange>(), system.Materializer());
        string[] command = ["watch", "k", "--prefix", "--keyspace", name, "--ordered", "--limit", "1", "--from"];
        var (first, message) = await cluster.RunAsync(0, [.. command, $"{start}"]);
        var (second, _) = await cluster.RunAsync(
            0,
            [.. command, message.Trim().Split(' ')[^1], "--json", "--previous"]
        );

        Assert.Equal([ChangeKind.Put, ChangeKind.Delete], changes.Select(change => change.Kind));
        Assert.EndsWith("Z\tput\tk\\x091\ta\n", first);
        Assert.Contains("""[{"kind":"delete","key":"k\\x091","previous":"a",""", second);
    }

    [Fact]
    public async Task Command_with_a_limit_prints_a_cursor_that_is_ahead_of_the_given_one()
    {
        var (name, client) = await _clients.CreateKeyspaceAsync(cluster, transport);
        var start = await client.Admin.GetTimestampAsync();
        await CommitAsync(client, ("a", "1"));

        var (_, message) = await cluster.RunAsync(0, "watch", "--keyspace", name, "--limit", "1", "--from", $"{start}");

        Assert.True(
            WatchCursor.TryParse(message.Trim().Split(' ')[^1], out var cursor) && cursor.Timestamp > start,
            message
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Watch_misses_nothing_when_the_actor_of_the_feeds_fails()
    {
        await using var own = await TikvTestCluster.StartAsync();
        await using var watch = await TestWatch.BeginAsync(own.Client, new() { Ordered = true });

        Tikv.Get(own.Nodes[0].System).Feeds!.Tell(Kill.Instance);
        await CommitAsync(own.Client, ("a", "during the restart"));
        await watch.CatchUpAsync(own.Client);
        await CommitAsync(own.Client, ("b", "after it"));

        Assert.Equal(["Put a during the restart", "Put b after it"], await watch.CatchUpAsync(own.Client));
    }

    [Theory]
    [InlineData(2, "b a", "range")]
    [InlineData(2, "a a", "has no keys")]
    [InlineData(2, "a b --prefix", "either")]
    [InlineData(2, "--orderd", "unknown option")]
    [InlineData(2, "--raw --ordered", "no versions")]
    [InlineData(2, "--from 9000000000000000000.0.0", "future")]
    [InlineData(1, "--from 5.0.77", "from cluster 77")]
    public async Task Command_refuses_what_it_cannot_watch(int exitCode, string arguments, string reason) =>
        Assert.Contains(reason, (await cluster.RunAsync(exitCode, ["watch", .. arguments.Split(' ')])).Error);
}
