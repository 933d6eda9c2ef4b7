using System.Security.Cryptography;
using System.Text.Json;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>A document of about 600 bytes. It is public for Marten.</summary>
public sealed record Order(long Id, string Number, long CustomerId, long Created, int Score, long Amount, string Note);

/// <summary>A child of an order. It is public for Marten.</summary>
public sealed record OrderLine(Guid Id, long OrderId, int Quantity);

/// <summary>
/// A database's orders, with a unique index of their random numbers, an index by customer and time, and an index of
/// their random scores.
/// </summary>
/// <param name="count">The number of orders that <see cref="LoadAsync"/> inserts. Their ids begin with 1.</param>
internal abstract class Orders(int count)
{
    public const int PageSize = 20;
    public const int ScanLength = 1000;
    public const int BatchSize = 500;
    public const int OrdersPerCustomer = 100;

    private long _lastId = count;

    public static string NumberOf(long id) =>
        Convert.ToHexStringLower(SHA256.HashData(BitConverter.GetBytes(id)).AsSpan(..12));

    public long RandomId() => 1 + Random.Shared.Next(count);

    /// <summary>Returns ids in a Zipf distribution. The frequent ones are scattered over the table.</summary>
    public long SkewedId() => 1 + (long)Math.Pow(count, Random.Shared.NextDouble()) * 1_000_003 % count;

    public long RandomScanStart() => 1 + Random.Shared.Next(count - ScanLength + 1);

    public long RandomCustomer() => CustomerOf(RandomId());

    public Order NewOrder() => Create(Interlocked.Increment(ref _lastId));

    public abstract Task LoadAsync(CancellationToken cancellation);

    public abstract Task<Order?> FindAsync(string number, CancellationToken cancellation);

    public abstract Task<IReadOnlyList<Order>> NewestOfAsync(long customerId, CancellationToken cancellation);

    /// <summary>Returns <see cref="ScanLength"/> orders in the order of their ids.</summary>
    public abstract Task<IReadOnlyList<Order>> ScanAsync(long firstId, CancellationToken cancellation);

    public abstract Task InsertAsync(Order order, CancellationToken cancellation);

    /// <summary>Inserts orders in one transaction.</summary>
    public abstract Task InsertAsync(IEnumerable<Order> orders, CancellationToken cancellation);

    /// <summary>Reads two orders, one after the other, and changes both. Retries after a conflict.</summary>
    public abstract Task TransferAsync(long fromId, long toId, CancellationToken cancellation);

    /// <summary>Inserts a line, whose order must exist.</summary>
    public abstract Task InsertAsync(OrderLine line, CancellationToken cancellation);

    /// <summary>Changes the amount, and with the score also an index.</summary>
    protected static Order Changed(Order order, int amount) =>
        order with
        {
            Amount = order.Amount + amount,
            Score = Random.Shared.Next(),
        };

    protected static string JsonOf<T>(T document) => JsonSerializer.Serialize(document, JsonSerializerOptions.Web);

    /// <summary>Returns the row of an order in an SQL table.</summary>
    protected static object[] ColumnsOf(Order order) =>
        [order.Id, order.Number, order.CustomerId, order.Created, order.Score, JsonOf(order)];

    protected IEnumerable<Order> Generate() => Enumerable.Range(1, count).Select(id => Create(id));

    private long CustomerOf(long id) => id % (count / OrdersPerCustomer);

    private Order Create(long id) =>
        new(
            id,
            NumberOf(id),
            CustomerOf(id),
            DateTime.UtcNow.Ticks,
            Score: Random.Shared.Next(),
            Amount: 1_000_000,
            Note: Random.Shared.GetHexString(460)
        );
}
