using TiKvActors.Persistence;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Persistence;

public sealed class EventIndexTests
{
    private static readonly IndexName _tag = IndexName.OfTag("tag");

    private readonly VirtualTime _time = new();
    private readonly KeyLayout _keys = new("akka/");
    private readonly FakeCluster _cluster;

    public EventIndexTests() => _cluster = new FakeCluster { Time = _time };

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, Tier.Count(12, 200))];

    /// <summary>Three processes each write their own entity, and a rival incarnation of a fourth one.</summary>
    [Theory]
    [MemberData(nameof(Seeds))]
    public void Readers_see_each_event_once_and_in_one_order_however_late_writers_commit(int seed) =>
        _time.Run(async () =>
        {
            const int length = 12;
            var random = new Random(seed);
            var acknowledged = new HashSet<(string, long)>();
            string[] ids = ["a", "b", "c", "contested"];
            _cluster.TwoPhasesOnly = seed % 3 == 0;
            if (seed % 2 == 0)
                _cluster.SplitTxn("akka/f");
            var processes = Enumerable
                .Range(0, 5)
                .Select(_ => Open(FlakyLink.WithRandomFaults(_cluster, random)))
                .ToList();
            var writers = Task.WhenAll(
                processes[..3].SelectMany((own, i) => new[] { WriteAsync(own, ids[i]), WriteAsync(own, ids[3]) })
            );
            var seen = await Task.WhenAll(processes[3..].Append(Open(new FlakyLink(_cluster))).Select(FollowAsync));
            await writers;

            Assert.All(seen, other => Assert.Equal(seen[0], other));
            Assert.All(ids, id =>
                Assert.Equal(
                    Enumerable.Range(1, length),
                    seen[0].Where(p => p.PersistenceId == id).Select(p => (int)p.SequenceNr)
                )
            );

            async Task WriteAsync(Process process, string id)
            {
                while (true)
                {
                    var next = await RetryAsync(() => process.Events.ReadHeadAsync(id, default)) + 1;
                    if (next > length)
                        break;
                    var failure = await Record.ExceptionAsync(() => process.WriteAsync(id, next));
                    Assert.True(
                        failure
                            is null
                                or UndeterminedException
                                or WriterFencedException
                                or TikvException { IsTransient: true },
                        $"{failure}"
                    );
                    Assert.True(
                        failure is not null || acknowledged.Add((id, next)),
                        "two incarnations have written the same event"
                    );
                    await Task.Delay(TimeSpan.FromMilliseconds(random.Next(30_000)), _time);
                }
            }

            async Task<List<Pointer>> FollowAsync(Process process)
            {
                var pointers = new List<Pointer>();
                for (var isLast = false; !isLast; await Task.Delay(TimeSpan.FromSeconds(1), _time))
                {
                    isLast = writers.IsCompleted;
                    var known = acknowledged.Count;
                    var head = await RetryAsync(() => process.Indexes.NumberAsync(_tag, default));
                    Assert.True(head >= known, "an acknowledged event has no offset");
                    while (pointers.Count < head)
                        pointers.AddRange(
                            await RetryAsync(() => process.Indexes.ReadAsync(_tag, pointers.Count, head, default))
                        );
                }

                return pointers;
            }
        });

    [Theory]
    [InlineData(9)]
    [InlineData(15)]
    public void Writer_that_pauses_before_its_commit_gets_a_later_offset(int seconds) =>
        _time.Run(async () =>
        {
            var prewrites = 0;
            var slow = new FlakyLink(_cluster)
            {
                Pause = r => TimeSpan.FromSeconds(r is PrewriteRequest && ++prewrites == 1 ? seconds : 0),
            };
            var late = Open(slow).WriteAsync("late", 1);
            var other = Open(new FlakyLink(_cluster));
            await Task.Delay(TimeSpan.FromSeconds(seconds - 1), _time);
            await other.WriteAsync("early", 1);
            Assert.Equal(1, await other.Indexes.NumberAsync(_tag, default));
            await late;
            Assert.Equal(2, await other.Indexes.NumberAsync(_tag, default));
        });

    [Fact]
    public void Backlog_of_many_rows_is_numbered_completely_and_read_from_any_offset() =>
        _time.Run(async () =>
        {
            var process = Open(new FlakyLink(_cluster));
            for (var n = 1; n <= 600; n++)
                await process.WriteAsync("a", n);
            _time.Pass(TimeSpan.FromSeconds(30));
            Assert.Equal(600, await process.Indexes.NumberAsync(_tag, default));
            foreach (var after in new[] { 0, 1, 255, 256, 257, 598 })
            {
                var pointers = await process.Indexes.ReadAsync(_tag, after, 599, default);
                Assert.Equal(Enumerable.Range(after + 1, 599 - after), pointers.Select(p => (int)p.SequenceNr));
            }
        });

    [Fact]
    public void Event_is_numbered_again_after_the_journal_was_reverted() =>
        _time.Run(async () =>
        {
            var link = new FlakyLink(_cluster);
            var process = Open(link);
            await process.WriteAsync("a", 1);
            var copy = await link.Client.Transactions.ScanPrefixAsync("").ToListAsync();
            _time.Pass(TimeSpan.FromSeconds(30));
            await process.Indexes.NumberAsync(_tag, default);
            await link.Client.Transactions.RunAsync(async transaction =>
            {
                await foreach (var pair in transaction.ScanPrefixAsync(""))
                    await transaction.DeleteAsync(pair.Key);
                await Task.WhenAll(copy.Select(pair => transaction.PutAsync(pair.Key, pair.Value)));
            });
            Assert.Equal(1, await process.Indexes.NumberAsync(_tag, default));
        });

    [Fact]
    public void Fenced_write_fails_alone_in_a_shared_transaction() =>
        _time.Run(async () =>
        {
            var prewrites = 0;
            var process = Open(
                new FlakyLink(_cluster)
                {
                    Pause = r => TimeSpan.FromMilliseconds(r is PrewriteRequest ? ++prewrites : 0),
                }
            );
            await process.WriteAsync("7", 1);
            var failures = await Task.WhenAll(
                Enumerable.Range(0, 20).Select(i => Record.ExceptionAsync(() => process.WriteAsync($"{i}", 1)).AsTask())
            );
            Assert.IsType<WriterFencedException>(failures[7]);
            Assert.Equal(19, failures.Count(failure => failure is null));
            Assert.InRange(prewrites, 2, 4);
            Assert.Equal(20, await process.Indexes.NumberAsync(_tag, default));
        });

    [Fact]
    public void Append_takes_a_timestamp_and_a_prewrite() =>
        _time.Run(async () =>
        {
            var process = Open(await _cluster.ConnectAsync());
            await process.WriteAsync("a", 1);
            _cluster.KvRequests.Clear();
            _cluster.PdRequests.Clear();

            await process.WriteAsync("a", 2);

            Assert.IsType<PrewriteRequest>(Assert.Single(_cluster.KvRequests).Request);
            Assert.Single(_cluster.PdRequests);
        });

    [Fact]
    public void Attached_function_that_hangs_is_rejected_after_a_minute_and_stores_nothing() =>
        _time.Run(async () =>
        {
            var client = await _cluster.ConnectAsync();
            var process = Open(client);
            var writer = new AttachedWriter(client, new(client), process.Writer);
            var hanging = new AttachedWrites(async transaction =>
            {
                await transaction.PutAsync("record", "");
                await new TaskCompletionSource().Task;
            });

            var rejection = await writer.WriteAsync(new Append("a", 0, 1, [new(1, new EventRow())]), hanging);

            Assert.IsType<TimeoutException>(rejection);
            Assert.Null(_cluster.TxnValue("record"));
            await process.WriteAsync("a", 2);
        });

    /// <summary>Applications have these keys on their disks.</summary>
    [Fact]
    public void Layout_of_keys_is_stable() =>
        Assert.Equal(
            [
                "65BE43000161650000000000000002",
                "65BE4300016168",
                "73BE43000161730000000000000002",
                "73BE430001616300000000000000020000000000000003",
                "74BE43000161650000000000000002",
                "610000000068",
                "69000000006F00000000000000020000000000000003",
            ],
            new[]
            {
                _keys.Event("a", 2),
                _keys.Head("a"),
                _keys.Snapshot("a", 2),
                _keys.Chunk("a", 2, 3),
                _keys.Page(IndexName.OfTag("a"), 2),
                _keys.Head(IndexName.AllEvents),
                _keys.Outbox(IndexName.PersistenceIds, 2, 3),
            }.Select(key => Convert.ToHexString(key.AsSpan("akka/".Length)))
        );

    private static async Task<T> RetryAsync<T>(Func<Task<T>> call)
    {
        try
        {
            return await call();
        }
        catch (TikvException e) when (e.IsTransient || e is UndeterminedException)
        {
            return await RetryAsync(call);
        }
    }

    private Process Open(FlakyLink link) => Open(link.Client);

    private Process Open(TikvClient client)
    {
        var transactions = client.Transactions;
        var indexes = new EventIndexes(transactions, _keys);
        return new Process(
            new EventTable(transactions, _keys),
            indexes,
            new EventWriter(transactions, _keys, indexes, false)
        );
    }

    private sealed record Process(EventTable Events, EventIndexes Indexes, EventWriter Writer)
    {
        public Task WriteAsync(string id, long n) =>
            Writer.WriteAsync(new Append(id, n - 1, n, [new(n, new EventRow { Tags = { _tag.Tag } })]));
    }
}
