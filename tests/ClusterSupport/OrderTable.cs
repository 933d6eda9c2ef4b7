using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

/// <summary>Records of 600 bytes with three indexes, and the work on them that has budgets. One caller at a time.</summary>
internal sealed class OrderTable
{
    private const int BatchSize = 100;
    private static readonly string _note = new('x', 500);
    private static readonly ScanOptions _page = new() { Limit = 20 };

    private readonly TikvTable<Order, int> _orders;
    private readonly TikvUniqueIndex<Order, string> _byNumber;
    private readonly TikvIndex<Order> _byCustomer;
    private int _count;

    public OrderTable(string name)
    {
        _orders = new(name, order => order.Id);
        _byNumber = _orders.UniqueIndex("number", order => order.Number);
        _byCustomer = _orders.Index("customer", order => (order.Customer, order.Id));
        _orders.Index("score", order => order.Score);
    }

    public Task FillAsync(ITransaction transaction) => InsertAsync(transaction, BatchSize);

    public Task RunAsync(string work, ITransactionClient transactions) =>
        work switch
        {
            "get" => _orders.GetAsync(transactions, 7),
            "look-up" => _byNumber.GetAsync(transactions, "number 7"),
            "page" => _byCustomer.PageAsync(transactions, new(1), null, _page),
            "insert" => transactions.RunAsync(transaction => InsertAsync(transaction, 1)),
            "change two" => transactions.RunAsync(ChangeAsync),
            "load" => transactions.RunAsync(FillAsync),
            _ => throw new ArgumentOutOfRangeException(nameof(work), work, null),
        };

    private Task InsertAsync(ITransaction transaction, int count)
    {
        var orders = Enumerable.Range(_count, count).Select(id => new Order(id, $"number {id}", 1, id, _note));
        _count += count;
        return _orders.BatchInsertAsync(transaction, orders);
    }

    private async Task ChangeAsync(ITransaction transaction)
    {
        Order?[] both = [await _orders.GetAsync(transaction, 1), await _orders.GetAsync(transaction, 2)];
        foreach (var order in both)
            await _orders.PutAsync(transaction, order! with { Score = order.Score + 1 });
    }

    private sealed record Order(int Id, string Number, int Customer, int Score, string Note);
}
