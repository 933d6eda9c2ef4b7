using System.Text.Json;

namespace TiKvActors.Client.Tests;

/// <summary>Tests strings, objects and prefixes.</summary>
public sealed class ConvenienceTests
{
    private readonly FakeCluster _cluster = new();

    private sealed record User(string FullName);

    [Fact]
    public async Task String_literal_and_array_are_the_same_key()
    {
        await using var client = await _cluster.ConnectAsync();
        await client.Raw.PutAsync("clé", "été");
        Assert.Equal("été", await client.Raw.GetStringAsync("clé"u8));
        Assert.Equal("été"u8.ToArray(), await client.Raw.GetAsync("clé"u8.ToArray()));
        Assert.Equal(
            ["été", null],
            (await client.Raw.BatchGetAsync(new List<string> { "clé", "x" })).Select(value => value.S())
        );
    }

    [Fact]
    public void Null_and_broken_strings_are_no_keys()
    {
        Assert.Throws<ArgumentNullException>(() => (TikvBytes)(string)null!);
        Assert.Throws<ArgumentNullException>(() => (TikvBytes)(byte[])null!);
        Assert.ThrowsAny<ArgumentException>(() => (TikvBytes)"\ud800");
    }

    [Fact]
    public async Task Null_list_or_body_is_refused_by_name()
    {
        await using var client = await _cluster.ConnectAsync();
        using var snapshot = await client.Transactions.SnapshotAsync();
        using var transaction = await client.Transactions.BeginAsync();
        IReadOnlyList<TikvBytes> keys = null!;
        foreach (var reader in new IKeyReader[] { client.Raw, snapshot, transaction })
            await Assert.ThrowsAsync<ArgumentNullException>("keys", () => reader.BatchGetAsync(keys));
        await Assert.ThrowsAsync<ArgumentNullException>("keys", () => client.Raw.BatchDeleteAsync(keys));
        await Assert.ThrowsAsync<ArgumentNullException>("keys", () => transaction.LockAsync(keys));
        await Assert.ThrowsAsync<ArgumentNullException>("pairs", () => client.Raw.BatchPutAsync(null!));
        await Assert.ThrowsAsync<ArgumentNullException>("body", () => client.Transactions.RunAsync(null!));
        await Assert.ThrowsAsync<ArgumentNullException>("body", () => client.Transactions.RunAsync<int>(null!));
    }

    [Fact]
    public async Task Swap_tells_an_absent_string_from_an_empty_one()
    {
        await using var client = await _cluster.ConnectAsync();
        Assert.False((await client.Raw.CompareAndSwapAsync("k", "", "1")).Swapped);
        Assert.True((await client.Raw.CompareAndSwapAsync("k", await client.Raw.GetStringAsync("k"), "1")).Swapped);
        Assert.True((await client.Raw.CompareAndSwapAsync("k", "1", "2")).Swapped);
    }

    [Fact]
    public async Task Objects_are_JSON_by_default()
    {
        await using var client = await _cluster.ConnectAsync();
        await client.Raw.PutObjectAsync("user:1", new User("Ada"));
        Assert.Equal("""{"fullName":"Ada"}""", await client.Raw.GetStringAsync("user:1"));
        Assert.Equal(new User("Ada"), await client.Raw.GetObjectAsync<User>("user:1"));
        Assert.Equal([new("user:1", new User("Ada"))], await client.Raw.ScanObjectsAsync<User>("user:").ToListAsync());
        Assert.Null(await client.Raw.GetObjectAsync<long?>("absent"));
        await client.Raw.PutObjectAsync("tuple", (1, "a"));
        Assert.Equal((1, "a"), await client.Raw.GetObjectAsync<(int, string)>("tuple"));
    }

    [Fact]
    public async Task Raw_keys_transactions_and_snapshots_use_the_chosen_serializer()
    {
        var snake = new JsonTikvSerializer(
            new JsonSerializerOptions { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower }
        );
        await using var client = await _cluster.ConnectAsync(options => options with { Serializer = snake });
        await client.Raw.PutObjectAsync("k", new User("Ada"));
        await client.Transactions.RunAsync(transaction => transaction.InsertObjectAsync("k", new User("Ada")));
        using var snapshot = await client.Transactions.SnapshotAsync();
        foreach (var reader in new IKeyReader[] { client.Raw, snapshot })
        {
            Assert.Equal("""{"full_name":"Ada"}""", await reader.GetStringAsync("k"));
            Assert.Equal(new User("Ada"), await reader.GetObjectAsync<User>("k"));
        }
    }

    [Theory]
    [InlineData("61", "61", "61FF", "61FF00")]
    [InlineData("61FF", "61FF", "61FF00")]
    [InlineData("FF", "FF", "FFFF")]
    public async Task Prefix_selects_exactly_its_keys(string prefix, params string[] expected)
    {
        string[] all = ["60", "61", "61FF", "61FF00", "62", "FF", "FFFF"];
        await using var client = await _cluster.ConnectAsync();
        await client.Raw.BatchPutAsync([.. all.Select(key => new RawKeyValue(Convert.FromHexString(key), "v"))]);
        Assert.Equal(expected, await KeysAsync(prefix));
        await client.Raw.DeletePrefixAsync(Convert.FromHexString(prefix));
        await Assert.ThrowsAsync<InvalidRequestException>(() => client.Raw.DeletePrefixAsync(""));
        Assert.Equal(all.Except(expected), await KeysAsync(""));

        ValueTask<List<string>> KeysAsync(string hex) =>
            client
                .Raw.ScanPrefixAsync(Convert.FromHexString(hex))
                .Select(pair => Convert.ToHexString(pair.Key))
                .ToListAsync();
    }
}
