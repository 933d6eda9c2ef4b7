using TiKvActors.Client;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Orders in a table.</summary>
internal sealed class OwnOrders : Orders
{
    private static readonly ScanOptions _newest = new() { Limit = PageSize, Reverse = true };
    private static readonly ScanOptions _scan = new() { Limit = ScanLength };

    private readonly ITransactionClient _transactions;
    private readonly TikvTable<Order, long> _orders = new("order", order => order.Id);
    private readonly TikvTable<OrderLine, Guid> _lines = new("order-line", line => line.Id);
    private readonly TikvUniqueIndex<Order, string> _byNumber;
    private readonly TikvIndex<Order> _byCustomer;

    public OwnOrders(ITransactionClient transactions, int count, bool isCovering)
        : base(count)
    {
        _transactions = transactions;
        _byNumber = _orders.UniqueIndex("number", order => order.Number, isCovering);
        _byCustomer = _orders.Index("customer", order => (order.CustomerId, order.Created), isCovering);
        _orders.Index("score", order => order.Score);
        _lines.Reference("order", _orders, line => line.OrderId);
    }

    public override Task LoadAsync(CancellationToken cancellation) =>
        Parallel.ForEachAsync(Generate().Chunk(BatchSize), cancellation, async (orders, token) =>
            await InsertAsync(orders, token)
        );

    public async Task<bool> IsInOneRegionAsync(CancellationToken cancellation)
    {
        var (start, end) = KeyRange.Prefix(new TupleKey($"table:{_orders.Name}"));
        return await _transactions.FindRegionStartAsync(start, cancellation)
            == await _transactions.FindRegionStartAsync(end, cancellation);
    }

    public override Task InsertAsync(IEnumerable<Order> orders, CancellationToken cancellation) =>
        RunAsync(transaction => _orders.BatchInsertAsync(transaction, orders, cancellation), cancellation);

    public override async Task<IReadOnlyList<Order>> ScanAsync(long firstId, CancellationToken cancellation) =>
        await _orders.ScanAsync(_transactions, new() { From = firstId }, _scan, cancellation).ToListAsync(cancellation);

    public override Task<Order?> FindAsync(string number, CancellationToken cancellation) =>
        _byNumber.GetAsync(_transactions, number, cancellation);

    public override async Task<IReadOnlyList<Order>> NewestOfAsync(long customerId, CancellationToken cancellation) =>
        (await _byCustomer.PageAsync(_transactions, new(customerId), null, _newest, cancellation)).Items;

    public override Task InsertAsync(Order order, CancellationToken cancellation) =>
        RunAsync(transaction => _orders.InsertAsync(transaction, order, cancellation), cancellation);

    public override Task TransferAsync(long fromId, long toId, CancellationToken cancellation) =>
        RunAsync(
            async transaction =>
            {
                var source = (await _orders.GetAsync(transaction, fromId, cancellation))!;
                var target = (await _orders.GetAsync(transaction, toId, cancellation))!;
                await _orders.PutAsync(transaction, Changed(source, -1), cancellation);
                await _orders.PutAsync(transaction, Changed(target, 1), cancellation);
            },
            cancellation
        );

    public override Task InsertAsync(OrderLine line, CancellationToken cancellation) =>
        RunAsync(transaction => _lines.InsertAsync(transaction, line, cancellation), cancellation);

    private Task RunAsync(Func<ITransaction, Task> body, CancellationToken cancellation) =>
        _transactions.RunAsync(body, null, cancellation);
}
