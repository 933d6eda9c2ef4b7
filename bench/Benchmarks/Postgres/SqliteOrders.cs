using System.Collections.Concurrent;
using System.Text.Json;
using Microsoft.Data.Sqlite;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>
/// Orders in SQLite, with the schema of <see cref="SqlOrders"/>. It has a write-ahead log that each commit syncs, one
/// connection that writes, and prepared statements. Disposal deletes the database.
/// </summary>
internal sealed class SqliteOrders(int count) : Orders(count), IDisposable
{
    private const string Schema = """
        PRAGMA journal_mode = WAL;
        CREATE TABLE orders (
            id integer PRIMARY KEY, number text UNIQUE, customer integer, created integer, score integer, json text);
        CREATE INDEX by_customer ON orders (customer, created);
        CREATE INDEX by_score ON orders (score);
        CREATE TABLE lines (id blob PRIMARY KEY, order_id integer REFERENCES orders, json text);
        CREATE INDEX by_order ON lines (order_id);
        """;

    private const string ById = "SELECT json FROM orders WHERE id = ?1";
    private const string Update = "UPDATE orders SET score = ?2, json = ?3 WHERE id = ?1";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tkv-postgres-");
    private readonly ConcurrentBag<Connection> _readers = [];
    private readonly Lock _writing = new();

    private Connection Writer => field ??= new Connection(_directory);

    public override Task LoadAsync(CancellationToken cancellation)
    {
        Writer.Run(Schema);
        return InsertAsync(Generate(), cancellation);
    }

    public override Task<Order?> FindAsync(string number, CancellationToken cancellation) =>
        Task.FromResult(Read("SELECT json FROM orders WHERE number = ?1", number).SingleOrDefault());

    public override Task<IReadOnlyList<Order>> NewestOfAsync(long customerId, CancellationToken cancellation) =>
        Task.FromResult(
            Read("SELECT json FROM orders WHERE customer = ?1 ORDER BY created DESC LIMIT ?2", customerId, PageSize)
        );

    public override Task<IReadOnlyList<Order>> ScanAsync(long firstId, CancellationToken cancellation) =>
        Task.FromResult(Read("SELECT json FROM orders WHERE id >= ?1 ORDER BY id LIMIT ?2", firstId, ScanLength));

    public override Task InsertAsync(Order order, CancellationToken cancellation) => InsertAsync([order], cancellation);

    public override Task InsertAsync(IEnumerable<Order> orders, CancellationToken cancellation) =>
        Write(() =>
        {
            foreach (var order in orders)
                Writer.Run("INSERT INTO orders VALUES (?1, ?2, ?3, ?4, ?5, ?6)", ColumnsOf(order));
        });

    public override Task InsertAsync(OrderLine line, CancellationToken cancellation) =>
        Write(() =>
            Writer.Run("INSERT INTO lines VALUES (?1, ?2, ?3)", line.Id.ToByteArray(), line.OrderId, JsonOf(line))
        );

    public override Task TransferAsync(long fromId, long toId, CancellationToken cancellation) =>
        Write(() =>
        {
            var source = Writer.Query(ById, fromId).Single();
            var target = Writer.Query(ById, toId).Single();
            foreach (var order in new[] { Changed(source, -1), Changed(target, 1) })
                Writer.Run(Update, order.Id, order.Score, JsonOf(order));
        });

    public void Dispose()
    {
        foreach (var connection in _readers.Append(Writer))
            connection.Dispose();
        _directory.Delete(recursive: true);
    }

    private IReadOnlyList<Order> Read(string sql, params object[] arguments)
    {
        var connection = _readers.TryTake(out var idle) ? idle : new Connection(_directory);
        var orders = connection.Query(sql, arguments);
        _readers.Add(connection);
        return orders;
    }

    private Task Write(Action body)
    {
        lock (_writing)
        {
            Writer.Run("BEGIN IMMEDIATE");
            body();
            Writer.Run("COMMIT");
        }

        return Task.CompletedTask;
    }

    private sealed class Connection : IDisposable
    {
        private readonly SqliteConnection _connection;
        private readonly Dictionary<string, SqliteCommand> _prepared = [];

        public Connection(DirectoryInfo directory)
        {
            _connection = new SqliteConnection(
                $"Data Source={Path.Combine(directory.FullName, "orders.db")};Pooling=false"
            );
            _connection.Open();
            Run("PRAGMA synchronous = FULL; PRAGMA foreign_keys = ON");
        }

        public void Run(string sql, params object[] arguments) => Prepare(sql, arguments).ExecuteNonQuery();

        public List<Order> Query(string sql, params object[] arguments)
        {
            var orders = new List<Order>();
            using var reader = Prepare(sql, arguments).ExecuteReader();
            while (reader.Read())
                orders.Add(JsonSerializer.Deserialize<Order>(reader.GetString(0), JsonSerializerOptions.Web)!);
            return orders;
        }

        public void Dispose() => _connection.Dispose();

        private SqliteCommand Prepare(string sql, object[] arguments)
        {
            if (!_prepared.TryGetValue(sql, out var command))
            {
                command = new SqliteCommand(sql, _connection);
                for (var i = 1; i <= arguments.Length; i++)
                    command.Parameters.Add(new SqliteParameter { ParameterName = $"?{i}" });
                _prepared.Add(sql, command);
            }

            for (var i = 0; i < arguments.Length; i++)
                command.Parameters[i].Value = arguments[i];
            return command;
        }
    }
}
