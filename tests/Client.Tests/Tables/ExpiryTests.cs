using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests that an expired record is gone, before anything has deleted it.</summary>
public sealed class ExpiryTests : TableTestBase
{
    private static readonly TimeSpan _life = TimeSpan.FromMinutes(1);
    private readonly TikvTable<Session, int> _sessions = new("session", session => session.Id);
    private readonly TikvTable<Cart, int> _carts = new("cart", cart => cart.Id);
    private readonly TikvUniqueIndex<Session, string> _byToken;
    private readonly TikvIndex<Session> _byExpiry;

    public ExpiryTests()
    {
        _byToken = _sessions.UniqueIndex("token", session => session.Token);
        _byExpiry = _sessions.Expiry(session => session.Expires);
        // This client leaves the expired records in place.
        foreach (var table in new[] { _sessions.Name, _carts.Name })
            TableCatalog.Of(Client).SweptTables[table] = true;
    }

    [Theory]
    [InlineData(10)]
    [InlineData(900)]
    public void No_read_sees_a_record_that_has_expired_at_its_snapshot(int count) =>
        Time.Run(async () =>
        {
            var soon = await NowAsync() + _life;
            var all = Enumerable
                .Range(0, count)
                .Select(id => new Session(id, $"t{id:D3}", id % 3 == 2 ? null : soon))
                .ToArray();
            await PutAsync(_sessions, all);
            using var before = await Client.SnapshotAsync();
            await Task.Delay(2 * _life, Time);
            using var after = await Client.SnapshotAsync();
            await using var transaction = await Client.BeginAsync();

            await ExpectAsync(before, all);
            foreach (var reader in new ITransactionalReader[] { Client, after, transaction })
                await ExpectAsync(reader, Array.FindAll(all, session => session.Expires is null));
            Assert.Null(await _sessions.LockAsync(transaction, 0));
        });

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Write_deletes_the_expired_record_whose_key_or_value_it_needs(bool isPessimistic) =>
        Time.Run(async () =>
        {
            _carts.Reference("session", _sessions, cart => cart.Session, OnDelete.Cascade);
            var soon = await NowAsync() + _life;
            await PutAsync(_sessions, new(1, "a", soon), new(2, "b", soon), new(3, "c", soon));
            await PutAsync(_carts, new(1, 1), new(2, 2), new(3, 3));
            var version = (await _sessions.GetVersionedAsync(Client, 1))!.Version;
            await Task.Delay(2 * _life, Time);

            await Assert.ThrowsAsync<ReferenceViolationException>(() => PutAsync(_carts, new Cart(4, 1)));
            await Assert.ThrowsAsync<VersionConflictException>(() =>
                RunAsync(t => _sessions.ReplaceAsync(t, new(1, "a", null), version))
            );
            await RunAsync(t => _sessions.InsertAsync(t, new(1, "b", null)));
            await RunAsync(t => _sessions.PutAsync(t, new(3, "c", null)));
            Assert.Equal([1, 3], await _byToken.ScanAsync(Client).Select(session => session.Id).ToListAsync());
            // Two definitions, and two records with their entries.
            Assert.Equal(6, await CountKeysAsync());

            Task RunAsync(Func<ITransaction, Task> body) =>
                Client.RunAsync(body, new() { Pessimistic = isPessimistic });
        });

    [Fact]
    public void Only_children_that_have_not_expired_keep_their_parent() =>
        Time.Run(async () =>
        {
            _carts.Reference("session", _sessions, cart => cart.Session);
            _carts.Expiry(cart => cart.Expires);
            var soon = await NowAsync() + _life;
            await PutAsync(_sessions, new(1, "a", soon), new(2, "b", null));
            await PutAsync(_carts, new(1, 1), new(2, 2, soon));
            await Task.Delay(2 * _life, Time);

            await Assert.ThrowsAsync<ReferenceViolationException>(() => PutAsync(_sessions, new Session(3, "a", null)));
            await Client.RunAsync(t => _sessions.DeleteAsync(t, 2));
            Assert.Equal(1, await new ExpirySweeper(Client, _sessions.Schema, NullLogger.Instance).SweepAsync(default));
            Assert.Equal(0, await _sessions.CountAsync(Client));
        });

    [Fact]
    public void Program_with_another_expiry_is_refused_until_that_is_built() =>
        Time.Run(async () =>
        {
            var before = new TikvTable<Session, int>("session", session => session.Id);
            before.Expiry(session => session.Expires?.AddDays(90));
            await PutAsync(before, new Session(1, "a", (await NowAsync()).AddDays(-60)));
            var after = new TikvTable<Session, int>("session", session => session.Id);
            var byExpiry = after.Expiry(session => session.Expires?.AddDays(30));
            var sweeper = new ExpirySweeper(Client, after.Schema, NullLogger.Instance);
            await RefusalOfAsync(() => after.GetAsync(Client, 1));
            await RefusalOfAsync(() => new TikvTable<Session, int>("session", s => s.Id).GetAsync(Client, 1));
            Assert.Contains("BuildAsync", await RefusalOfAsync(() => sweeper.SweepAsync(default)));

            await byExpiry.BuildAsync(Client);
            Assert.Null(await after.GetAsync(Client, 1));
            await RefusalOfAsync(() => before.GetAsync(Client, 1));
            await sweeper.SweepAsync(default);
            Assert.Equal(1, await CountKeysAsync());
        });

    [Fact]
    public void Write_that_sets_or_changes_a_time_without_a_kind_is_refused() =>
        Time.Run(async () =>
        {
            var local = DateTime.SpecifyKind(await NowAsync() + _life, DateTimeKind.Unspecified);
            var before = new TikvTable<Cart, int>("cart", cart => cart.Id);
            await PutAsync(before, new Cart(1, 1, local));
            var byExpiry = _carts.Expiry(cart => cart.Expires);
            await ExpectAsync();
            await byExpiry.BuildAsync(Client);
            await ExpectAsync();
            Assert.Equal(new Cart(1, 2, local), await _carts.GetAsync(Client, 1));

            async Task ExpectAsync()
            {
                await RefusesAsync(t => _carts.InsertAsync(t, new(2, 1, local)));
                await RefusesAsync(t => _carts.PutAsync(t, new(2, 1, local)));
                await RefusesAsync(t => _carts.PutAsync(t, new(1, 1, local.AddTicks(1))));
                await PutAsync(_carts, new Cart(1, 2, local));
                DateTime?[] valid =
                [
                    null,
                    DateTime.MinValue,
                    DateTime.MaxValue,
                    new(9999, 12, 31),
                    local.ToLocalTime(),
                ];
                foreach (var time in valid)
                    await PutAsync(_carts, new Cart(3, 1, time));
            }

            async Task RefusesAsync(Func<ITransaction, Task> write)
            {
                var error = await Assert.ThrowsAsync<InvalidRequestException>(() => Client.RunAsync(write));
                Assert.Contains("DateTime.SpecifyKind", error.Message);
            }
        });

    [Fact]
    public void Program_that_writes_a_table_sweeps_it_until_its_client_is_closed() =>
        Time.Run(async () =>
        {
            _carts.Reference("session", _sessions, cart => cart.Session, OnDelete.Cascade);
            var writer = await Cluster.ConnectAsync();
            await WriteAsync();
            await Task.Delay(2 * _life, Time);
            // Only the two definitions are left.
            Assert.Equal(2, await CountKeysAsync());

            await WriteAsync();
            await writer.DisposeAsync();
            Assert.Equal(1, await _sessions.CountAsync(Client));
            await Task.Delay(2 * _life, Time);
            Assert.Equal(1, await Client.CountAsync(_sessions.Schema.Keys.Records.Bounds));

            async Task WriteAsync()
            {
                var soon = await NowAsync() + _life;
                await writer.Transactions.RunAsync(async transaction =>
                {
                    await _sessions.PutAsync(transaction, new(1, "a", soon));
                    await _carts.PutAsync(transaction, new(1, 1));
                });
            }
        });

    private async Task<DateTime> NowAsync() => (await (await Cluster.ConnectAsync()).GetClockAsync()).Time.UtcDateTime;

    private async Task ExpectAsync(ITransactionalReader reader, Session[] visible)
    {
        var first = visible[0].Id == 0 ? visible[0] : null;
        Assert.Equal(first, await _sessions.GetAsync(reader, 0));
        Assert.Equal([first], await _sessions.BatchGetAsync(reader, [0]));
        Assert.Equal(first, await _byToken.GetAsync(reader, "t000"));
        Assert.Equal(visible, await _sessions.ScanAsync(reader).ToArrayAsync());
        Assert.Equal(visible[..2], await _byToken.ScanAsync(reader, null, new() { Limit = 2 }).ToArrayAsync());
        Assert.Equal(visible.Length, await _sessions.CountAsync(reader));
        Assert.Equal(
            visible.Count(session => session.Id >= 3),
            await _byToken.CountAsync(reader, new() { From = "t003" })
        );
        Assert.Equal(Math.Min(visible.Length, 280), await _sessions.CountAsync(reader, null, limit: 280));
        Assert.Equal(visible.Count(session => session.Expires is not null), await _byExpiry.CountAsync(reader));
        var page = await _byToken.PageAsync(reader, null, null, new() { Limit = 2 });
        var rest = await _byToken.PageAsync(reader, null, page.ContinuationToken, new() { Limit = 1000 });
        Assert.Equal(visible[..2], page.Items);
        Assert.Equal(visible[2..], rest.Items);
    }

    private sealed record Session(int Id, string Token, DateTime? Expires);

    private sealed record Cart(int Id, int Session, DateTime? Expires = null);
}
