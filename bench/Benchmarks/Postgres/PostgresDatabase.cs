using System.Data;
using Npgsql;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>The operations through Npgsql. Each takes a connection from the pool.</summary>
internal sealed class PostgresDatabase(NpgsqlDataSource pool) : IDatabase
{
    private const string Select = "SELECT v FROM accounts WHERE k = $1";
    private const string Update = "UPDATE accounts SET v = $2 WHERE k = $1";
    private const string Upsert = "INSERT INTO accounts VALUES ($1, $2) ON CONFLICT (k) DO UPDATE SET v = $2";
    private static readonly string _scan =
        $"SELECT k, v FROM accounts WHERE k >= $1 ORDER BY k LIMIT {Workload.ScanLength}";

    /// <summary>Starts a transaction again after each conflict, as ITransactionClient.RunAsync does.</summary>
    public static async Task RetryConflictsAsync(Func<Task> transaction)
    {
        while (true)
        {
            try
            {
                await transaction();
                return;
            }
            catch (Exception e) when (IsConflict(e))
            {
                // The next attempt reads what the other transaction has written.
            }
        }

        // Marten wraps the exception.
        static bool IsConflict(Exception e) =>
            e.GetBaseException()
                is PostgresException
                {
                    SqlState: PostgresErrorCodes.SerializationFailure or PostgresErrorCodes.DeadlockDetected,
                };
    }

    public async Task AnalyzeAsync(CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand("VACUUM ANALYZE");
        command.CommandTimeout = 0;
        await command.ExecuteNonQueryAsync(cancellation);
    }

    public async Task LoadAsync(CancellationToken cancellation)
    {
        await ExecuteAsync("CREATE TABLE accounts (k bytea PRIMARY KEY, v bytea NOT NULL)", [], cancellation);
        await ExecuteAsync(
            "CREATE TABLE items (k bytea PRIMARY KEY, a bytea, b bytea, c bytea, v bytea)",
            [],
            cancellation
        );
        foreach (var column in "abc")
            await ExecuteAsync($"CREATE INDEX ON items ({column})", [], cancellation);
        await using var connection = await pool.OpenConnectionAsync(cancellation);
        await using (
            var copy = await connection.BeginBinaryImportAsync("COPY accounts FROM STDIN (FORMAT binary)", cancellation)
        )
        {
            foreach (var (key, value) in Accounts.Generate())
                await copy.WriteRowAsync(cancellation, key, value);
            await copy.CompleteAsync(cancellation);
        }
    }

    public Task<byte[]?> ReadAsync(byte[] key, CancellationToken cancellation) =>
        ExecuteAsync(Select, [key], cancellation);

    public Task<int> ScanAsync(byte[] start, CancellationToken cancellation) =>
        ReadRowsAsync(_scan, Parameter(start), cancellation);

    public Task<int> BatchGetAsync(byte[][] keys, CancellationToken cancellation) =>
        ReadRowsAsync(
            "SELECT k, v FROM accounts WHERE k = ANY ($1)",
            new NpgsqlParameter<byte[][]> { TypedValue = keys },
            cancellation
        );

    public async Task<long> CountAsync(byte[] start, byte[] end, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand("SELECT count(*) FROM accounts WHERE k >= $1 AND k < $2");
        command.Parameters.Add(Parameter(start));
        command.Parameters.Add(Parameter(end));
        return (long)(await command.ExecuteScalarAsync(cancellation))!;
    }

    public Task InsertAsync(byte[][] keys, byte[] value, CancellationToken cancellation) =>
        ExecuteAsync("INSERT INTO items VALUES ($1, $2, $3, $4, $5)", [.. keys, value], cancellation);

    private async Task<int> ReadRowsAsync(string sql, NpgsqlParameter argument, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(sql);
        command.Parameters.Add(argument);
        await using var reader = await command.ExecuteReaderAsync(cancellation);
        var rows = 0;
        while (await reader.ReadAsync(cancellation))
        {
            _ = reader.GetValue(0);
            _ = reader.GetValue(1);
            rows++;
        }

        return rows;
    }

    public Task WriteAsync(byte[] key, byte[] value, CancellationToken cancellation) =>
        ExecuteAsync(Upsert, [key, value], cancellation);

    public Task TransferAsync(byte[] from, byte[] to, bool locks, CancellationToken cancellation) =>
        RetryConflictsAsync(() => TransferOnceAsync(from, to, locks, cancellation));

    /// <summary>Takes four round trips: Npgsql sends BEGIN with the first read, and both updates together.</summary>
    private async Task TransferOnceAsync(byte[] from, byte[] to, bool locks, CancellationToken cancellation)
    {
        // Under REPEATABLE READ, FOR UPDATE would fail after each wait, instead of returning the latest value.
        var isolation = locks ? IsolationLevel.ReadCommitted : IsolationLevel.RepeatableRead;
        await using var connection = await pool.OpenConnectionAsync(cancellation);
        await using var transaction = await connection.BeginTransactionAsync(isolation, cancellation);
        var source = await GetAsync(from);
        var target = await GetAsync(to);
        await using var updates = new NpgsqlBatch(connection);
        updates.BatchCommands.Add(UpdateOf(from, Accounts.Add(source, -1)));
        updates.BatchCommands.Add(UpdateOf(to, Accounts.Add(target, 1)));
        await updates.ExecuteNonQueryAsync(cancellation);
        await transaction.CommitAsync(cancellation);

        async Task<byte[]?> GetAsync(byte[] key)
        {
            await using var command = new NpgsqlCommand(locks ? Select + " FOR UPDATE" : Select, connection);
            command.Parameters.Add(Parameter(key));
            return (byte[]?)await command.ExecuteScalarAsync(cancellation);
        }
    }

    /// <summary>Runs a statement in a transaction of its own, and returns its first value, if any.</summary>
    private async Task<byte[]?> ExecuteAsync(string sql, byte[][] arguments, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(sql);
        foreach (var argument in arguments)
            command.Parameters.Add(Parameter(argument));
        return (byte[]?)await command.ExecuteScalarAsync(cancellation);
    }

    private static NpgsqlBatchCommand UpdateOf(byte[] key, byte[] value) =>
        new(Update) { Parameters = { Parameter(key), Parameter(value) } };

    private static NpgsqlParameter<byte[]> Parameter(byte[] value) => new() { TypedValue = value };
}
