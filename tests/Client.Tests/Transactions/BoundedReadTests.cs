using TiKvActors.Client.Tables;
using TiKvActors.Client.Tests.Tables;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests that the size of values doesn't decide how much memory a read takes.</summary>
public sealed class BoundedReadTests : TableTestBase
{
    private const int MiB = 1 << 20;

    [Fact]
    public void Batch_get_of_the_first_keys_reads_small_values_in_one_round() =>
        Time.Run(async () =>
        {
            var keys = Fill([.. Enumerable.Repeat(1000, 100)], keysPerRegion: 25);
            await Client.BatchGetAsync(keys);
            Cluster.KvRequests.Clear();

            var values = await Client.BatchGetFirstAsync([.. keys, "absent"], default);

            Assert.Equal([.. Enumerable.Repeat<int?>(1000, 100), null], values.Select(value => value?.Length));
            Assert.Equal(4, Cluster.KvRequests.Count(sent => sent.Request is BatchGetRequest));
            Assert.Empty(await Client.BatchGetFirstAsync([], default));
        });

    [Theory]
    [InlineData(0, 5 * MiB, 3, 100)]
    [InlineData(0, MiB, 24, 1)]
    [InlineData(200, MiB, 24, 1000)]
    [InlineData(200, 100_000, 200, 7)]
    public void Batch_get_of_the_first_keys_receives_a_few_megabytes(
        int smallValues,
        int largeBytes,
        int largeValues,
        int keysPerRegion
    ) =>
        Time.Run(async () =>
        {
            int[] sizes = [.. Enumerable.Repeat(10, smallValues), .. Enumerable.Range(largeBytes, largeValues)];
            var keys = Fill(sizes, keysPerRegion);
            using var transaction = await Client.BeginAsync();

            foreach (var reader in new ITransactionalReader[] { Client, transaction, transaction.WithoutValidation() })
            {
                var read = new List<int>();
                while (read.Count < keys.Length)
                {
                    Cluster.SentBytes = 0;
                    var values = await reader.BatchGetFirstAsync(keys[read.Count..], default);
                    Assert.NotEmpty(values);
                    Assert.InRange(Cluster.SentBytes, 0, 6 * MiB);
                    read.AddRange(values.Select(value => value!.Length));
                }

                Assert.Equal(sizes, read);
            }
        });

    [Fact]
    public void Only_the_first_batch_get_of_a_snapshot_asks_for_too_much() =>
        Time.Run(async () =>
        {
            var keys = Fill([.. Enumerable.Repeat(100_000, 200)], keysPerRegion: 200);
            using var snapshot = await Client.SnapshotAsync();
            var read = (await snapshot.BatchGetFirstAsync(keys, default)).Count;

            while (read < keys.Length)
            {
                Cluster.KvRequests.Clear();
                read += (await snapshot.BatchGetFirstAsync(keys[read..], default)).Count;
                Assert.Single(Cluster.KvRequests);
            }
        });

    [Fact]
    public void Job_reads_large_values_once_after_its_first_batch() =>
        Time.Run(async () =>
        {
            var table = new TikvTable<Blob, int>("blob", blob => blob.Id);
            foreach (var id in Enumerable.Range(0, 200))
                await Client.RunAsync(transaction => table.InsertAsync(transaction, new(id, new string('x', 100_000))));
            Cluster.SentBytes = 0;

            await new TableJob(Client, "blob", progress: null, default).ForEachBatchAsync(
                KeyRange.Prefix(new TupleKey("table:blob", "record")),
                isCurrent: _ => true,
                (_, _) => Task.FromResult(new TableReport())
            );

            Assert.InRange(Cluster.SentBytes, 20_000_000, 20_000_000 + 13 * MiB);
        });

    [Theory]
    [InlineData(false, "k001")]
    [InlineData(true, "own099")]
    public void Scan_with_a_limit_asks_for_more_pairs_only_to_make_up_for_own_deletions(bool isReverse, string first) =>
        Time.Run(async () =>
        {
            var keys = Fill([.. Enumerable.Repeat(10, 50)], keysPerRegion: 50);
            using var transaction = await Client.BeginAsync();
            foreach (var i in Enumerable.Range(0, 100))
                await transaction.PutAsync($"own{i:D3}", "");
            await transaction.DeleteAsync(isReverse ? "own100" : keys[0]);

            var pair = await transaction.ScanAsync("k", "p", new() { Limit = 1, Reverse = isReverse }).SingleAsync();

            Assert.Equal(first, pair.Key.S());
            Assert.Equal(
                [2u],
                Cluster.KvRequests.Select(sent => sent.Request).OfType<ScanRequest>().Select(r => r.Limit)
            );
        });

    [Fact]
    public void Batch_get_of_the_first_keys_keeps_a_few_megabytes_if_stores_send_all() =>
        Time.Run(async () =>
        {
            Cluster.IgnoresResponseLimits = true;
            var keys = Fill([.. Enumerable.Repeat(MiB, 6)], keysPerRegion: 100);

            Assert.Equal(4, (await Client.BatchGetFirstAsync(keys, default)).Count);
        });

    [Fact]
    public void Batch_get_of_the_first_keys_sees_own_writes_and_is_validated() =>
        Time.Run(async () =>
        {
            var keys = Fill([1, 2, 3, 4], keysPerRegion: 2);
            using var transaction = await Client.BeginAsync();
            await transaction.DeleteAsync(keys[0]);
            await transaction.PutAsync(keys[2], new byte[4 * MiB]);

            var values = await transaction.BatchGetFirstAsync(keys, default);

            Assert.Equal([null, 2, 4 * MiB], values.Select(value => value?.Length));
            Cluster.PutTxn("k001", "changed");
            await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        });

    [Fact]
    public void Events_of_an_entity_are_not_loaded_at_once_after_many_small_ones() =>
        Time.Run(async () =>
        {
            var layout = new KeyLayout("akka/");
            var writer = new EventWriter(Client, layout, new EventIndexes(Client, layout), true);
            await writer.WriteAsync(
                new Append("a", 0, 600, [.. Enumerable.Range(1, 600).Select(number => Event(number, 10))])
            );
            for (var number = 601; number <= 606; number++)
                await writer.WriteAsync(new Append("a", number - 1, number, [Event(number, 4_000_000)]));
            using var snapshot = await Client.SnapshotAsync();
            Cluster.SentBytes = 0;

            var events = await new EventTable(Client, layout).ReadAsync(snapshot, "a", 1, 606, default);

            Assert.Equal(602, events.Count);
            Assert.InRange(Cluster.SentBytes, 0, 13 * MiB);
        });

    [Fact]
    public void Events_of_a_tag_are_not_loaded_at_once_after_many_small_ones() =>
        Time.Run(async () =>
        {
            var layout = new KeyLayout("akka/");
            var indexes = new EventIndexes(Client, layout);
            var writer = new EventWriter(Client, layout, indexes, true);
            await writer.WriteAsync(
                new Append("a", 0, 600, [.. Enumerable.Range(1, 600).Select(number => Event(number, 10))])
            );
            await writer.WriteAsync(new Append("a", 600, 602, [Event(601, 4_000_000), Event(602, 4_000_000)]));
            var tag = IndexName.OfTag("tag");

            var pointers = await indexes.ReadAsync(tag, 0, await indexes.NumberAsync(tag, default), default);

            Assert.Equal([600, 1, 1], EventBatching.Of(pointers, pointer => pointer.Bytes).Select(run => run.Length));
        });

    private static LoadedEvent Event(int number, int bytes) =>
        new(number, new EventRow { Writer = new string('x', bytes), Tags = { "tag" } });

    private TikvBytes[] Fill(int[] sizes, int keysPerRegion)
    {
        var keys = sizes.Select((_, i) => $"k{i:D3}").ToList();
        foreach (var (i, key) in keys.Index())
        {
            Cluster.PutTxn(key, new string('x', sizes[i]));
            if (i > 0 && i % keysPerRegion == 0)
                Cluster.SplitTxn(key);
        }

        return [.. keys.Select(key => (TikvBytes)key)];
    }

    private sealed record Blob(int Id, string Text);
}
