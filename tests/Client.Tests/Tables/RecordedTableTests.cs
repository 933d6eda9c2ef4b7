using TiKvActors.Client.Tests.Queues;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>
/// Opens the tables that earlier commits have written. A file in Recorded has all their pairs, one a line in hex. In
/// each, the build of the index order.placed was interrupted after it had stored a checkpoint.
/// </summary>
public sealed class RecordedTableTests : TableTestBase
{
    private static readonly Customer[] _recordedCustomers =
    [
        new(Id(1), "ada@x", ["a", "b"], Level.Gold, Day(1)),
        new(Id(2), "zoë@x", ["b"], Level.Basic, Day(2)),
        new(Id(3), null, [], Level.Gold, Day(3)),
        new(Id(4), null, ["a"], Level.Basic, Day(4)),
    ];

    private static readonly Order[] _recordedOrders =
    [
        new("east", 1, Id(1), 10.5m, Day(5), "A"),
        new("east", 2, null, -3m, Day(6), null),
        new("east", 3, Id(2), 7m, Day(7), null),
        new("west", 1, Id(1), 0.25m, Day(8), "A"),
    ];

    private static readonly Line[] _recordedLines = [new("a", "east", 1), new("b", "east", 1), new("c", "west", 1)];

    private readonly TikvTable<Customer, Guid> _customers = new("customer", customer => customer.Id);
    private readonly TikvTable<Order, (string, int)> _orders = new("order", order => order.Key, isPartitioned: true);
    private readonly TikvTable<Line, string> _lines = new("line", line => line.Id);
    private readonly TikvTable<Price, (Level, DateTime)> _prices = new("price", price => (price.Level, price.From));
    private readonly TikvUniqueIndex<Customer, string?> _byEmail;
    private readonly TikvIndex<Customer> _byTag;
    private readonly TikvIndex<Customer> _byLevel;
    private readonly TikvUniqueIndex<Order, string?> _byCode;
    private readonly TikvIndex<Order> _byCustomer;
    private readonly TikvIndex<Order> _byPlaced;
    private readonly TikvIndex<Line> _byOrder;

    public RecordedTableTests()
    {
        _byEmail = _customers.UniqueIndex("email", customer => customer.Email);
        _byTag = _customers.MultiIndex("tag", customer => customer.Tags);
        _byLevel = _customers.Index("level", customer => (customer.Level, customer.Joined));
        _byCode = _orders.UniqueIndex("code", order => order.Code);
        _byCustomer = _orders.Reference("customer", _customers, order => order.Customer);
        _byPlaced = _orders.Index("placed", order => order.Placed);
        _byOrder = _lines.Reference("order", _orders, line => (line.Shop, line.Order), OnDelete.Cascade);
    }

    private enum Level
    {
        Basic,
        Gold,
    }

    [Fact]
    public void Tables_of_a33f31b9_open_after_a_migration() =>
        Time.Run(async () =>
        {
            await LoadAsync("a33f31b9");

            Assert.Contains("MigrateAsync", await RefusalOfAsync(() => _customers.GetAsync(Client, Id(1))));
            await _customers.MigrateAsync(Client);
            await _orders.MigrateAsync(Client);
            await _lines.MigrateAsync(Client);
            await _prices.MigrateAsync(Client);

            await CheckReadsAsync();
            await CheckConstraintsAsync();
        });

    [Fact]
    public void Tables_of_5942e801_open() =>
        Time.Run(async () =>
        {
            var byTotal = _orders.Index("total", order => Descending.Of(order.Total), isCovering: true);
            await LoadAsync("5942e801");

            var totals = await byTotal.In("east").ScanAsync(Client).Select(order => order.Total).ToListAsync();
            Assert.Equal([10.5m, 7m, -3m], totals);
            await VerifyAsync(byTotal);
            await CheckReadsAsync();
            await CheckConstraintsAsync();
            await VerifyAsync(byTotal);
        });

    [Fact]
    public void Expiry_of_5942e801_opens() =>
        Time.Run(async () =>
        {
            var sessions = new TikvTable<Session, string>("session", session => session.Id);
            var expiry = sessions.Expiry(session => session.Expires);
            await LoadAsync("5942e801");

            Assert.Equal([new("late", Day(9)), new("never", null)], await sessions.ScanAsync(Client).ToListAsync());
            Assert.Equal([new("late", Day(9))], await expiry.ScanAsync(Client).ToListAsync());
            await PutAsync(sessions, new Session("late", Day(10)));
            await VerifyAsync(expiry);
        });

    [Fact]
    public void Active_migration_of_5942e801_reads_records_of_both_forms() =>
        Time.Run(async () =>
        {
            var accounts = new TikvTable<Account, decimal>("account", account => account.Id);
            var byName = accounts.UniqueIndex("name", account => account.Title);
            accounts.Migration(1).Rename("name", "title");
            await LoadAsync("5942e801");

            Assert.Equal([new(1.5m, "old"), new(2m, "new")], await accounts.ScanAsync(Client).ToListAsync());
            Assert.Equal(new(1.5m, "old"), await byName.GetAsync(Client, "old"));
            await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(accounts, new Account(3m, "old")));
            await accounts.RewriteAsync(Client);
            Assert.Equal(new(1.5m, "old"), await accounts.GetAsync(Client, 1.5m));
            await VerifyAsync(byName);
        });

    [Fact]
    public void Queue_of_5942e801_finishes_its_jobs_and_gets_a_sequence() =>
        Time.Run(async () =>
        {
            var queue = new TikvQueue<Mail>("mail");
            await LoadAsync("5942e801");

            var status = await queue.GetStatusAsync(Client);
            Assert.Equal((1, 1, 0, 1), (status.Backlog, status.Scheduled, status.Running, status.DeadLetters));
            var letter = Assert.Single(await queue.ScanDeadLettersAsync(Client).ToListAsync());
            Assert.Equal(new DeadLetter("dead", 1, "no such mailbox", """{"to":"dead@x"}"""), letter);
            Assert.False(await Client.RunAsync(t => queue.EnqueueAsync(t, new("again@x"), new() { Id = "due" })));
            Assert.True(await Client.RunAsync(t => queue.CancelAsync(t, "later")));
            Assert.Equal(1, await queue.RetryDeadLettersAsync(Client));
            status = await queue.GetStatusAsync(Client);
            Assert.Equal((2, 0), (status.Backlog + status.Scheduled, status.DeadLetters));

            await Client.RunAsync(t => queue.EnqueueAsync(t, new("new@x"), new() { Sequence = "s" }));
            Assert.Equal(3, (await queue.DrainAsync(Client)).Count);
        });

    private static Guid Id(int number) => new($"00000000-0000-0000-0000-00000000000{number}");

    private static DateTime Day(int number) => new(2020, 1, number, 12, 0, 0, DateTimeKind.Utc);

    private Task LoadAsync(string commit) => LoadRecordingAsync($"tests/Client.Tests/Tables/Recorded/{commit}.txt");

    private async Task CheckReadsAsync()
    {
        Assert.Equivalent(_recordedCustomers, await _customers.ScanAsync(Client).ToListAsync(), strict: true);
        Assert.Equal(_recordedOrders[..3], await _orders.ScanAsync(Client, new("east")).ToListAsync());
        Assert.Equal(_recordedOrders[3], await _orders.GetAsync(Client, ("west", 1)));
        Assert.Equal(_recordedLines, await _lines.ScanAsync(Client).ToListAsync());
        Assert.Equal(
            [new(Level.Basic, Day(1), 1.5m), new(Level.Gold, Day(2), 20m)],
            await _prices.ScanAsync(Client).ToListAsync()
        );
        Assert.Equal(20m, (await _prices.GetAsync(Client, (Level.Gold, Day(2))))?.Amount);

        Assert.Equal(Id(2), (await _byEmail.GetAsync(Client, "zoë@x"))?.Id);
        Assert.Equal([Id(3), Id(4), Id(1), Id(2)], await IdsAsync(_byEmail, TupleRange.All));
        Assert.Equal([Id(1), Id(4)], await IdsAsync(_byTag, new("a")));
        Assert.Equal([Id(3)], await IdsAsync(_byLevel, new(Level.Gold) { From = Day(2) }));
        Assert.Equal(_recordedOrders[0], await _byCode.In("east").GetAsync(Client, "A"));
        Assert.Equal(_recordedOrders[3], await _byCode.In("west").GetAsync(Client, "A"));
        Assert.Equal(
            [_recordedOrders[0], _recordedOrders[3], _recordedOrders[2]],
            await _byCustomer.ScanAsync(Client).ToListAsync()
        );
        Assert.Equal(_recordedLines[..2], await _byOrder.ScanAsync(Client, new("east", 1)).ToListAsync());
        await _byPlaced.BuildAsync(Client);
        Assert.Equal(_recordedOrders[..3], await _byPlaced.In("east").ScanAsync(Client).ToListAsync());
        await VerifyAllAsync();

        ValueTask<List<Guid>> IdsAsync(TikvIndex<Customer> index, TupleRange range) =>
            index.ScanAsync(Client, range).Select(customer => customer.Id).ToListAsync();
    }

    private async Task CheckConstraintsAsync()
    {
        var order = _recordedOrders[0] with { Number = 9 };
        await Assert.ThrowsAsync<DuplicateValueException>(() => PutAsync(_orders, order));
        await Assert.ThrowsAsync<DuplicateValueException>(() =>
            PutAsync(_customers, _recordedCustomers[0] with { Id = Id(9) })
        );
        await Assert.ThrowsAsync<ReferenceViolationException>(() =>
            PutAsync(_orders, order with { Code = null, Customer = Id(9) })
        );
        await Assert.ThrowsAsync<ReferenceViolationException>(() => PutAsync(_lines, new Line("d", "west", 9)));
        await Assert.ThrowsAsync<ReferenceViolationException>(() =>
            Client.RunAsync(transaction => _customers.DeleteAsync(transaction, Id(2)))
        );
        await PutAsync(_customers, _recordedCustomers[2] with { Id = Id(9) });
        await Client.RunAsync(transaction => _orders.DeleteAsync(transaction, ("east", 1)));
        Assert.Equal([_recordedLines[2]], await _lines.ScanAsync(Client).ToListAsync());
        await VerifyAllAsync();

        // VerifyAsync sees only the keys in today's places.
        await _lines.ClearAsync(Client);
        await _orders.ClearAsync(Client);
        await _customers.ClearAsync(Client);
        var keys = await Client.ScanAsync(KeyRange.All).Select(pair => $"{TupleKey.FromBytes(pair.Key)}").ToListAsync();
        Assert.All(keys, key => Assert.DoesNotMatch("""table-build|table:(customer|order|line)".*"(by:|job")""", key));
    }

    private async Task VerifyAllAsync()
    {
        await VerifyAsync(_byEmail, _byTag, _byLevel);
        await VerifyAsync(_byCode, _byCustomer, _byPlaced);
        await VerifyAsync(_byOrder);
    }

    private async Task VerifyAsync<T>(params TikvIndex<T>[] indexes)
        where T : class
    {
        foreach (var index in indexes)
        {
            var report = await index.VerifyAsync(Client);
            Assert.Equal((0, 0, 0), (report.MissingEntries, report.StaleEntries, report.ViolationCount));
        }
    }

    private sealed record Customer(Guid Id, string? Email, string[] Tags, Level Level, DateTime Joined);

    private sealed record Order(string Shop, int Number, Guid? Customer, decimal Total, DateTime Placed, string? Code)
    {
        internal (string, int) Key => (Shop, Number);
    }

    private sealed record Line(string Id, string Shop, int Order);

    private sealed record Price(Level Level, DateTime From, decimal Amount);

    private sealed record Session(string Id, DateTime? Expires);

    private sealed record Account(decimal Id, string Title);

    private sealed record Mail(string To);
}
