using TiKvActors.Client.Tests.Tables;
using TiKvActors.Client.Transactions;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Transactions;

/// <summary>Tests that transactions without options give the right result, and that they finish.</summary>
public sealed class DefaultIsolationTests : TableTestBase
{
    private static readonly Blog _blog = new();

    /// <summary>Each read returns the number of posts by author 1 that it has found. There are at most two.</summary>
    private static readonly Dictionary<string, Func<ITransactionalReader, Task<long>>> _reads = new()
    {
        ["get"] = async reader => await _blog.Posts.GetAsync(reader, (0, 2)) is null ? 1 : 2,
        ["batch get"] = async reader =>
            (await _blog.Posts.BatchGetAsync(reader, [(0, 1), (0, 2)])).Count(post => post is not null),
        ["scan"] = async reader => await _blog.Posts.ScanAsync(reader).CountAsync(),
        ["count"] = reader => _blog.ByAuthor.CountAsync(reader, new(1)),
        ["query"] = async reader => await _blog.ByAuthor.ScanAsync(reader, new(1)).CountAsync(),
        ["page"] = async reader => (await _blog.ByAuthor.PageAsync(reader, new(1))).Items.Count,
        ["look-up"] = async reader => await _blog.BySlug.GetAsync(reader, "second") is null ? 1 : 2,
    };

    private readonly Random _random = new(1);

    public DefaultIsolationTests() =>
        Cluster.OnKv = async (_, _, _, _) =>
        {
            await Task.Delay(TimeSpan.FromMilliseconds(_random.Next(1, 4)), Time);
            return null;
        };

    public static TheoryData<string> Reads => [.. _reads.Keys];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void One_of_32_guests_gets_the_room(bool isPessimistic) =>
        Time.Run(async () =>
        {
            var results = await Task.WhenAll(Enumerable.Range(0, 32).Select(BookAsync));
            Assert.Single(results, isBooked => isBooked);
            Assert.Equal(1, await Client.CountAsync(KeyRange.Prefix("room/")));

            Task<bool> BookAsync(int guest) =>
                Client.RunAsync(
                    async transaction =>
                    {
                        if (await transaction.ScanPrefixAsync("room/").AnyAsync())
                            return false;
                        await transaction.PutAsync($"room/{guest}", "");
                        return true;
                    },
                    isPessimistic ? new() { Pessimistic = true } : null
                );
        });

    [Fact]
    public void Guests_who_scan_one_room_and_book_different_slots_prewrite_once_each() =>
        Time.Run(async () =>
        {
            await Task.WhenAll(Enumerable.Range(0, 32).Select(_ => Client.RunAsync(BookNextAsync)));

            Assert.Equal(32, await Client.CountAsync(KeyRange.Prefix("room/")));
            Assert.Equal(32, Cluster.KvRequests.Count(sent => sent.Request is PrewriteRequest));

            static async Task BookNextAsync(ITransaction transaction) =>
                await transaction.PutAsync($"room/{await transaction.ScanPrefixAsync("room/").CountAsync()}", "");
        });

    [Theory]
    [MemberData(nameof(Reads))]
    public void Read_without_validation_sees_own_writes_and_conflicts_with_no_later_ones(string read) =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            await PutAsync(_blog.Posts, new Post(1, "first", Author: 1));
            using var validated = await Client.BeginAsync();
            using var unvalidated = await Client.BeginAsync();
            using var writer = await Client.BeginAsync();
            Assert.Equal(1, await _reads[read](validated));
            Assert.Equal(1, await _reads[read](unvalidated.WithoutValidation()));
            await _blog.Posts.InsertAsync(writer, new Post(2, "second", Author: 1));
            Assert.Equal(2, await _reads[read](writer.WithoutValidation()));
            await writer.CommitAsync();

            await validated.PutAsync("a", "");
            await unvalidated.PutAsync("b", "");
            await Assert.ThrowsAsync<WriteConflictException>(() => validated.CommitAsync());
            await unvalidated.CommitAsync();
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Read_without_validation_loses_no_update(bool isPessimistic) =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Posts, new Post(1, Tags: "a"));
            using var transaction = await Client.BeginAsync(new() { Pessimistic = isPessimistic });
            var read = await _blog.Posts.GetAsync(transaction.WithoutValidation(), (0, 1));
            await PutAsync(_blog.Posts, new Post(1, Tags: "ab"));

            await Assert.ThrowsAsync<WriteConflictException>(async () =>
            {
                await _blog.Posts.PutAsync(transaction, read! with { Tags = read.Tags + "c" });
                await transaction.CommitAsync();
            });
        });

    [Fact]
    public void Reference_is_validated_although_its_parent_was_read_without_validation() =>
        Time.Run(async () =>
        {
            await PutAsync(_blog.Authors, new Author(1));
            using var transaction = await Client.BeginAsync();
            Assert.NotNull(await _blog.Authors.GetAsync(transaction.WithoutValidation(), 1));
            await _blog.Posts.InsertAsync(transaction, new Post(1, Author: 1));
            await Client.RunAsync(other => _blog.Authors.DeleteAsync(other, 1));

            await Assert.ThrowsAsync<WriteConflictException>(() => transaction.CommitAsync());
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Scan_wins_against_the_inserts_of_its_own_client(bool isPessimistic) =>
        Time.Run(async () =>
        {
            var runs = 0;
            var longest = await InsertDuringAsync(Client, () => Client.RunAsync(
                    transaction =>
                    {
                        runs++;
                        return ReportAsync(transaction);
                    },
                    new() { Pessimistic = isPessimistic }
                ));
            Assert.InRange(runs, 3, 9);
            Assert.InRange(longest.TotalMilliseconds, 1, 500);
        });

    [Fact]
    public void Scans_that_lose_against_another_client_name_their_range_and_the_way_out() =>
        Time.Run(async () =>
        {
            await InsertDuringAsync(await ConnectAsync(), async () =>
            {
                var callers = Enumerable
                    .Range(0, 4)
                    .Select(_ => Assert.ThrowsAsync<WriteConflictException>(() => Client.RunAsync(ReportAsync)));
                Assert.All(await Task.WhenAll(callers), error =>
                    Assert.Matches("""range of \("order"\).*WithoutValidation""", error.Message)
                );
                await Client.RunAsync(async transaction =>
                    await transaction.PutObjectAsync("report", await CountOrdersAsync(transaction.WithoutValidation()))
                );
            });
        });

    [Fact]
    public void Retry_that_waits_for_an_insert_into_its_range_delays_it_for_a_limited_time() =>
        Time.Run(async () =>
        {
            var runs = 0;
            var longest = TimeSpan.Zero;
            await Client.RunAsync(async transaction =>
            {
                await ReportAsync(transaction);
                if (++runs <= 3)
                    longest = await InsertAsync(Client, runs);
            });
            Assert.InRange(longest, ReservedRanges.MaxTime / 2, ReservedRanges.MaxTime * 1.1);
        });

    private static Task<long> CountOrdersAsync(IKeyReader reader) =>
        reader.CountAsync(KeyRange.Prefix(new TupleKey("order")));

    private async Task ReportAsync(ITransaction transaction)
    {
        var orders = await CountOrdersAsync(transaction);
        await Task.Delay(TimeSpan.FromMilliseconds(50), Time);
        await transaction.PutObjectAsync("report", orders);
    }

    /// <returns>How long the insert took.</returns>
    private async Task<TimeSpan> InsertAsync(ITransactionClient client, long id)
    {
        var began = Time.GetTimestamp();
        await client.RunAsync(transaction => transaction.PutAsync(new TupleKey("order", id), ""));
        return Time.GetElapsedTime(began);
    }

    /// <summary>Runs work while four callers keep inserting orders.</summary>
    /// <returns>The time of the slowest insert.</returns>
    private async Task<TimeSpan> InsertDuringAsync(ITransactionClient client, Func<Task> work)
    {
        var working = work();
        var times = new List<TimeSpan>();
        await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => InsertAllAsync()).Append(working));
        return times.Max();

        async Task InsertAllAsync()
        {
            while (!working.IsCompleted)
            {
                times.Add(await InsertAsync(client, _random.NextInt64()));
                await Task.Delay(TimeSpan.FromMilliseconds(20), Time);
            }
        }
    }
}
