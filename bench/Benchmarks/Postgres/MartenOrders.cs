using System.Data;
using Marten;
using Npgsql;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Orders as documents of Marten, with computed indexes, lightweight sessions and LINQ.</summary>
internal sealed class MartenOrders(NpgsqlDataSource pool, int count) : Orders(count)
{
    private const int OrdersPerLoad = 10_000;

    private readonly DocumentStore _store = DocumentStore.For(options =>
    {
        options.Connection(pool);
        options
            .Schema.For<Order>()
            .UniqueIndex(order => order.Number)
            .Index([order => order.CustomerId, order => order.Created])
            .Index(order => order.Score);
        options.Schema.For<OrderLine>().ForeignKey<Order>(line => line.OrderId);
    });

    public override async Task LoadAsync(CancellationToken cancellation)
    {
        foreach (var orders in Generate().Chunk(OrdersPerLoad))
            await InsertAsync(orders, cancellation);
    }

    public override Task InsertAsync(IEnumerable<Order> orders, CancellationToken cancellation) =>
        _store.BulkInsertAsync<Order>([.. orders], cancellation: cancellation);

    public override async Task<IReadOnlyList<Order>> ScanAsync(long firstId, CancellationToken cancellation)
    {
        await using var session = _store.QuerySession();
        var orders = session.Query<Order>().Where(order => order.Id >= firstId);
        return await orders.OrderBy(order => order.Id).Take(ScanLength).ToListAsync(cancellation);
    }

    public override async Task<Order?> FindAsync(string number, CancellationToken cancellation)
    {
        await using var session = _store.QuerySession();
        return await session.Query<Order>().FirstOrDefaultAsync(order => order.Number == number, cancellation);
    }

    public override async Task<IReadOnlyList<Order>> NewestOfAsync(long customerId, CancellationToken cancellation)
    {
        await using var session = _store.QuerySession();
        var orders = session.Query<Order>().Where(order => order.CustomerId == customerId);
        return await orders.OrderByDescending(order => order.Created).Take(PageSize).ToListAsync(cancellation);
    }

    public override Task InsertAsync(Order order, CancellationToken cancellation) => SaveAsync(order, cancellation);

    public override Task InsertAsync(OrderLine line, CancellationToken cancellation) => SaveAsync(line, cancellation);

    public override Task TransferAsync(long fromId, long toId, CancellationToken cancellation) =>
        PostgresDatabase.RetryConflictsAsync(async () =>
        {
            // Without a transaction of its own, the session would lose concurrent changes.
            await using var connection = await pool.OpenConnectionAsync(cancellation);
            await using var transaction = await connection.BeginTransactionAsync(
                IsolationLevel.RepeatableRead,
                cancellation
            );
            await using var session = _store.LightweightSession(
                Marten.Services.SessionOptions.ForTransaction(transaction, shouldAutoCommit: true)
            );
            var source = (await session.LoadAsync<Order>(fromId, cancellation))!;
            var target = (await session.LoadAsync<Order>(toId, cancellation))!;
            session.Update(Changed(source, -1), Changed(target, 1));
            await session.SaveChangesAsync(cancellation);
        });

    private async Task SaveAsync<T>(T document, CancellationToken cancellation)
        where T : notnull
    {
        await using var session = _store.LightweightSession();
        session.Insert(document);
        await session.SaveChangesAsync(cancellation);
    }
}
