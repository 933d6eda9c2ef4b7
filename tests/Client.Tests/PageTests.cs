namespace TiKvActors.Client.Tests;

/// <summary>Tests pages of scans, on the raw and the transactional keys n/0 to n/5, whose values are 0 to 5.</summary>
public sealed class PageTests
{
    private static readonly KeyRange _range = KeyRange.Prefix("n/");

    private readonly FakeCluster _cluster = new();

    public PageTests()
    {
        _cluster.Split("n/3");
        _cluster.SplitTxn("n/3");
        foreach (var key in new[] { "a/9", "n/0", "n/1", "n/2", "n/3", "n/4", "n/5", "z/9" })
        {
            _cluster.Put(key, key[2..]);
            _cluster.PutTxn(key, key[2..]);
        }
    }

    [Theory]
    [InlineData(false, 4, "0123|45")]
    [InlineData(false, 3, "012|345")]
    [InlineData(true, 2, "54|32|10")]
    [InlineData(true, 6, "543210")]
    [InlineData(false, int.MaxValue, "012345")]
    public async Task Pages_of_every_reader_have_each_key_once_and_the_last_has_no_token(
        bool isReverse,
        int size,
        string expected
    )
    {
        var client = await _cluster.ConnectAsync();
        var options = new ScanOptions { Reverse = isReverse, Limit = size };
        IKeyReader[] readers = [client.Raw, client.Transactions, await client.Transactions.BeginAsync()];
        foreach (var reader in readers)
        {
            var pages = new List<string>();
            string? token = null;
            do
            {
                var page = await reader.ScanObjectPageAsync<int>(_range, token, options);
                pages.Add(string.Concat(page.Items.Select(item => item.Value)));
                token = page.ContinuationToken;
            } while (token is not null);
            Assert.Equal(expected, string.Join('|', pages));
        }
    }

    [Fact]
    public async Task Page_may_end_with_a_key_of_the_maximum_length()
    {
        var prefix = new string('l', Protocol.RequestLimits.MaxKeyBytes - 1);
        _cluster.Put(prefix + "a", "1");
        _cluster.Put(prefix + "b", "2");
        var reader = (await _cluster.ConnectAsync()).Raw;
        var first = await reader.ScanPageAsync(KeyRange.Prefix("l"), null, new ScanOptions { Limit = 1 });
        var second = await reader.ScanPageAsync(KeyRange.Prefix("l"), first.ContinuationToken);
        Assert.Equal("2", second.Items.Single().ValueString);
    }

    [Fact]
    public async Task Token_of_another_scan_is_refused()
    {
        var raw = (await _cluster.ConnectAsync()).Raw;
        var one = new ScanOptions { Limit = 1 };
        var outside = (await raw.ScanPageAsync(KeyRange.All, null, one)).ContinuationToken!;
        var reverse = (await raw.ScanPageAsync(_range, null, one with { Reverse = true })).ContinuationToken!;
        foreach (var token in new[] { outside, reverse, "not a token!", "Zg", " " })
            await Assert.ThrowsAsync<InvalidRequestException>(() => raw.ScanPageAsync(_range, token));
    }

    [Fact]
    public async Task Objects_are_read_in_batches_and_for_update()
    {
        var client = await _cluster.ConnectAsync();
        var transaction = await client.Transactions.BeginAsync(new TransactionOptions { Pessimistic = true });
        Assert.Equal([2, null, 1], await transaction.BatchGetObjectsAsync<int?>(["n/2", "absent", "n/1"]));
        _cluster.PutTxn("n/4", "44");
        Assert.Equal(44, await transaction.LockObjectAsync<int>("n/4"));
        Assert.Equal(1, _cluster.LockCount);
    }
}
