using System.Text.Json;
using Npgsql;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Jobs in PostgreSQL. A worker keeps its transaction open while it runs one, so it needs no lease.</summary>
internal sealed class SqlJobs(NpgsqlDataSource pool) : IJobs
{
    private const string Schema = """
        CREATE TABLE jobs (id bigserial PRIMARY KEY, due timestamptz DEFAULT now(), json text);
        CREATE INDEX ON jobs (due);
        """;

    private const string Claim = """
        DELETE FROM jobs WHERE id = (SELECT id FROM jobs WHERE due <= now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)
        RETURNING json
        """;

    /// <summary>A claim of a batch postpones its jobs, which is their lease.</summary>
    private const string ClaimBatch = """
        WITH claimed AS (SELECT id FROM jobs WHERE due <= now() ORDER BY due LIMIT $1 FOR UPDATE SKIP LOCKED)
        UPDATE jobs SET due = now() + interval '30 s' FROM claimed WHERE jobs.id = claimed.id RETURNING jobs.id, json
        """;

    public async Task CreateAsync(CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(Schema);
        await command.ExecuteNonQueryAsync(cancellation);
    }

    public async Task FillAsync(int jobs, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand(
            "INSERT INTO jobs (due, json) SELECT clock_timestamp(), $1 FROM generate_series(1, $2)"
        );
        command.CommandTimeout = 0;
        command.Parameters.Add(new NpgsqlParameter<string> { TypedValue = JsonSerializer.Serialize(Mail.Sample) });
        command.Parameters.Add(new NpgsqlParameter<int> { TypedValue = jobs });
        await command.ExecuteNonQueryAsync(cancellation);
    }

    public async Task EnqueueAsync(CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand("INSERT INTO jobs (json) VALUES ($1)");
        command.Parameters.Add(new NpgsqlParameter<string> { TypedValue = JsonSerializer.Serialize(Mail.Sample) });
        await command.ExecuteNonQueryAsync(cancellation);
    }

    public async Task CompleteAsync(CancellationToken cancellation)
    {
        await using var connection = await pool.OpenConnectionAsync(cancellation);
        await using var transaction = await connection.BeginTransactionAsync(cancellation);
        await using var command = new NpgsqlCommand(Claim, connection);
        var json = (string?)await command.ExecuteScalarAsync(cancellation);
        _ = JsonSerializer.Deserialize<Mail>(json ?? throw new InvalidOperationException("the queue is empty"));
        await transaction.CommitAsync(cancellation);
    }

    /// <summary>Empties the queue as our worker does: it claims a batch while it completes the one before.</summary>
    public async Task DrainInBatchesAsync(int slots, Action handle, CancellationToken cancellation)
    {
        var completing = Task.CompletedTask;
        while (true)
        {
            var ids = new List<long>();
            await using (var claim = pool.CreateCommand(ClaimBatch))
            {
                claim.Parameters.Add(new NpgsqlParameter<int> { TypedValue = slots });
                await using var rows = await claim.ExecuteReaderAsync(cancellation);
                while (await rows.ReadAsync(cancellation))
                {
                    ids.Add(rows.GetInt64(0));
                    _ = JsonSerializer.Deserialize<Mail>(rows.GetString(1));
                    handle();
                }
            }

            await completing;
            if (ids.Count == 0)
                return;
            completing = DeleteAsync(ids, cancellation);
        }
    }

    private async Task DeleteAsync(List<long> ids, CancellationToken cancellation)
    {
        await using var command = pool.CreateCommand("DELETE FROM jobs WHERE id = ANY($1)");
        command.Parameters.Add(new NpgsqlParameter<List<long>> { TypedValue = ids });
        await command.ExecuteNonQueryAsync(cancellation);
    }
}
