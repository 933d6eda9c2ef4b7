namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests the types of keys, indexed values and queries.</summary>
public sealed class TableQueryTypeTests : TableTestBase
{
    [Fact]
    public void Query_converts_a_value_only_if_that_is_exact() =>
        Time.Run(async () =>
        {
            var prices = await IndexAsync(5.0, 50.0, -0.0);
            Assert.Equal([50.0], await FindAsync(prices, new() { From = 10 }));
            Assert.Equal([0.0, 5.0], await FindAsync(prices, new() { Before = 10m }));
            Assert.Single(await FindAsync(prices, new(0.0)));
            await RefusedAsync(prices, new() { From = long.MaxValue - 1 });
            await RefusedAsync(prices, new("5"));
            await RefusedAsync(prices, new() { StartsWith = "5" });
            await RefusedAsync(prices, new(5.0, 1));
            await RefusedAsync(prices, new(5.0) { From = 1 });

            var counts = await IndexAsync(1, 2);
            Assert.Equal([2], await FindAsync(counts, new() { From = 2.0, Before = long.MaxValue }));
            await RefusedAsync(counts, new() { From = 1.5 });

            var id = Guid.NewGuid();
            var ids = await IndexAsync(id);
            Assert.Equal([id], await FindAsync(ids, new($"{id}")));
            await RefusedAsync(ids, new("seven"));

            var times = await IndexAsync(DateTime.UnixEpoch);
            Assert.Single(await FindAsync(times, new(DateTimeOffset.UnixEpoch)));
            await RefusedAsync(times, new() { From = new DateOnly(2027, 1, 1) });
            await RefusedAsync(await IndexAsync(DayOfWeek.Monday), new(DateTimeKind.Utc));

            static Task RefusedAsync<T>(Queried<T> index, TupleRange range) =>
                Assert.ThrowsAsync<InvalidRequestException>(() => FindAsync(index, range));
        });

    [Fact]
    public void Decimals_sort_by_their_numbers() =>
        Time.Run(async () =>
        {
            decimal[] amounts = [decimal.MinValue, -10.5m, -1e-28m, 0m, 1e-28m, 1.0m, 9.99m, 10m, decimal.MaxValue];
            var index = await IndexAsync([.. Enumerable.Reverse(amounts)]);
            Assert.Equal(amounts, await FindAsync(index, TupleRange.All));
            Assert.Equal([1m], await FindAsync(index, new(1.00m)));
            Assert.Equal([9.99m], await FindAsync(index, new() { From = 9.99, Before = 10 }));
            Assert.Equal([9.99m], await FindAsync(index, new(9.99f)));
            foreach (var inexact in new[] { 1e-40, 1e40, double.NaN })
                await Assert.ThrowsAsync<InvalidRequestException>(() => FindAsync(index, new(inexact)));
            Assert.Equal(amounts, amounts.Select(amount => new TupleKey(amount).Get<decimal>(0)));
        });

    [Fact]
    public void Decimal_finds_the_double_with_the_same_digits() =>
        Time.Run(async () => Assert.Equal([9.99], await FindAsync(await IndexAsync([0.1, 9.99]), new(9.99m))));

    [Fact]
    public void Descending_element_reverses_the_order_but_not_the_bounds() =>
        Time.Run(async () =>
        {
            string?[] texts = [null, "b", "ab", "a\0\0", "a\0", "a", ""];
            var table = new TikvTable<Item<string?>, Descending<int>>("item", item => Descending.Of(item.Id));
            var index = table.Index("value", item => (true, Descending.Of(item.Value), item.Id));
            await PutAsync(table, [.. texts.Select((text, id) => new Item<string?>(id, text))]);
            var queried = new Queried<string?>(index, Client);
            Assert.Equal(texts, await FindAsync(queried, new(true)));
            Assert.Equal(["ab", "a\0\0", "a\0"], await FindAsync(queried, new(true) { From = "a\0", Before = "b" }));
            Assert.Equal(["a"], await FindAsync(queried, new(true, "a")));
            Assert.Equal([1, 0], await table.ScanAsync(Client, new() { Before = 2 }).Select(i => i.Id).ToListAsync());
        });

    [Fact]
    public void Query_of_a_partitioned_index_needs_its_partition() =>
        Time.Run(async () =>
        {
            var blog = new Blog(isPartitioned: true);
            await PutAsync(blog.Posts, new Post(1, "fig", Tenant: 3));
            var error = await Assert.ThrowsAsync<InvalidRequestException>(() =>
                blog.BySlug.CountAsync(Client, new("fig"))
            );
            Assert.Contains("In(partition)", error.Message);
            Assert.Throws<InvalidRequestException>(() => blog.BySlug.In("3"));
            Assert.Throws<InvalidRequestException>(() => blog.ByAuthor.In(3));
            Assert.NotNull(await blog.BySlug.In(3).GetAsync(Client, "fig"));
        });

    [Fact]
    public void Type_that_a_tuple_cannot_hold_is_refused_when_it_is_declared()
    {
        var error = Assert.Throws<ArgumentException>(() => new TikvTable<Item<Author>, Author>("item", i => i.Value));
        Assert.Contains("strongly typed id", error.Message);
        Assert.Throws<ArgumentException>(() => new OldBlog().Posts.Index("tag", post => post.Tags.Split(' ')));
    }

    private static async Task<List<T>> FindAsync<T>(Queried<T> queried, TupleRange range) =>
        await queried.Index.ScanAsync(queried.Reader, range).Select(item => item.Value).ToListAsync();

    private async Task<Queried<T>> IndexAsync<T>(params T[] values)
    {
        var table = new TikvTable<Item<T>, int>(typeof(T).Name, item => item.Id);
        var index = table.Index("value", item => item.Value);
        await PutAsync(table, [.. values.Select((value, id) => new Item<T>(id, value))]);
        return new(index, Client);
    }

    private sealed record Item<T>(int Id, T Value);

    private sealed record Queried<T>(TikvIndex<Item<T>> Index, ITransactionalReader Reader);
}
