using System.Data;
using System.Text.Json;
using Npgsql;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Orders in PostgreSQL, as JSON text with indexed columns beside it.</summary>
internal sealed class SqlOrders(NpgsqlDataSource pool, int count) : Orders(count)
{
    private const string Schema = """
        CREATE TABLE orders (
            id bigint PRIMARY KEY, number text UNIQUE, customer bigint, created bigint, score int, json text);
        CREATE INDEX ON orders (customer, created);
        CREATE INDEX ON orders (score);
        CREATE TABLE lines (id uuid PRIMARY KEY, order_id bigint REFERENCES orders, json text);
        CREATE INDEX ON lines (order_id);
        """;

    private static readonly string _page =
        $"SELECT json FROM orders WHERE customer = $1 ORDER BY created DESC LIMIT {PageSize}";

    private static readonly string _scan = $"SELECT json FROM orders WHERE id >= $1 ORDER BY id LIMIT {ScanLength}";

    public override async Task LoadAsync(CancellationToken cancellation)
    {
        await ExecuteAsync(Schema, [], cancellation);
        await InsertAsync(Generate(), cancellation);
    }

    public override async Task InsertAsync(IEnumerable<Order> orders, CancellationToken cancellation)
    {
        await using var connection = await pool.OpenConnectionAsync(cancellation);
        await using var copy = await connection.BeginBinaryImportAsync(
            "COPY orders FROM STDIN (FORMAT binary)",
            cancellation
        );
        copy.Timeout = Timeout.InfiniteTimeSpan;
        foreach (var order in orders)
            await copy.WriteRowAsync(cancellation, ColumnsOf(order));
        await copy.CompleteAsync(cancellation);
    }

    public override async Task<Order?> FindAsync(string number, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand("SELECT json FROM orders WHERE number = $1");
        return (await ReadAsync(command, number, cancellation)).SingleOrDefault();
    }

    public override async Task<IReadOnlyList<Order>> NewestOfAsync(long customerId, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(_page);
        return await ReadAsync(command, customerId, cancellation);
    }

    public override async Task<IReadOnlyList<Order>> ScanAsync(long firstId, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(_scan);
        return await ReadAsync(command, firstId, cancellation);
    }

    public override Task InsertAsync(Order order, CancellationToken cancellation) =>
        ExecuteAsync("INSERT INTO orders VALUES ($1, $2, $3, $4, $5, $6)", ColumnsOf(order), cancellation);

    public override Task InsertAsync(OrderLine line, CancellationToken cancellation) =>
        ExecuteAsync("INSERT INTO lines VALUES ($1, $2, $3)", [line.Id, line.OrderId, JsonOf(line)], cancellation);

    public override Task TransferAsync(long fromId, long toId, CancellationToken cancellation) =>
        PostgresDatabase.RetryConflictsAsync(() => TransferOnceAsync(fromId, toId, cancellation));

    private static async Task<List<Order>> ReadAsync<T>(
        NpgsqlCommand command,
        T argument,
        CancellationToken cancellation
    )
    {
        command.Parameters.Add(new NpgsqlParameter<T> { TypedValue = argument });
        await using var reader = await command.ExecuteReaderAsync(cancellation);
        var orders = new List<Order>();
        while (await reader.ReadAsync(cancellation))
            orders.Add(JsonSerializer.Deserialize<Order>(reader.GetString(0), JsonSerializerOptions.Web)!);
        return orders;
    }

    private static NpgsqlBatchCommand UpdateOf(Order order) =>
        new("UPDATE orders SET score = $2, json = $3 WHERE id = $1")
        {
            Parameters =
            {
                new NpgsqlParameter<long> { TypedValue = order.Id },
                new NpgsqlParameter<int> { TypedValue = order.Score },
                new NpgsqlParameter<string> { TypedValue = JsonOf(order) },
            },
        };

    private async Task TransferOnceAsync(long fromId, long toId, CancellationToken cancellation)
    {
        await using var connection = await pool.OpenConnectionAsync(cancellation);
        await using var transaction = await connection.BeginTransactionAsync(
            IsolationLevel.RepeatableRead,
            cancellation
        );
        var source = await GetAsync(fromId);
        var target = await GetAsync(toId);
        await using var updates = new NpgsqlBatch(connection);
        updates.BatchCommands.Add(UpdateOf(Changed(source, -1)));
        updates.BatchCommands.Add(UpdateOf(Changed(target, 1)));
        await updates.ExecuteNonQueryAsync(cancellation);
        await transaction.CommitAsync(cancellation);

        async Task<Order> GetAsync(long id)
        {
            await using var command = new NpgsqlCommand("SELECT json FROM orders WHERE id = $1", connection);
            return (await ReadAsync(command, id, cancellation)).Single();
        }
    }

    private async Task ExecuteAsync(string sql, object[] arguments, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(sql);
        foreach (var argument in arguments)
            command.Parameters.Add(new NpgsqlParameter { Value = argument });
        await command.ExecuteNonQueryAsync(cancellation);
    }
}
