using Npgsql;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Runs the same workloads on this build and on PostgreSQL, in turns.</summary>
internal sealed class PostgresRun
{
    public const string Embedded = "embedded";
    public const string Cluster = "cluster";

    /// <summary>The load before each turn, during which the other database comes to rest.</summary>
    private static readonly TimeSpan _runUp = TimeSpan.FromSeconds(0.5);

    /// <summary>Null if only this build is measured.</summary>
    public required PostgresInstallation? Installation { get; init; }

    public required IReadOnlyList<Workload> Workloads { get; init; }

    public required IReadOnlyList<int> Callers { get; init; }

    public required int Rounds { get; init; }

    public required TimeSpan TurnDuration { get; init; }

    /// <summary>How long each database runs a workload before its first turn, while .NET compiles the code.</summary>
    public required TimeSpan Warmup { get; init; }

    /// <summary>Runs the workloads on new databases.</summary>
    /// <exception cref="CommandException">A database did not start, or an operation failed.</exception>
    public async Task RunAsync(string shape, Action<PostgresRow> done, CancellationToken cancellation)
    {
        try
        {
            using var postgresServers = Installation is null ? null : new PostgresServers(Installation);
            await using var pool = postgresServers?.Start(standbys: shape == Cluster ? 2 : 0);
            var postgres = pool is null ? null : new PostgresDatabase(pool);
            if (postgres is not null)
            {
                await postgres.LoadAsync(cancellation);
                await LoadArticlesAsync(postgres, cancellation);
                await postgres.AnalyzeAsync(cancellation);
            }

            await using var servers = new OwnServers();
            var client =
                shape == Cluster
                    ? await servers.StartClusterAsync(cancellation)
                    : await servers.StartEmbeddedAsync(cancellation);
            var ours = new OwnDatabase(client.Transactions);
            await ours.LoadAsync(cancellation);
            await LoadArticlesAsync(ours, cancellation);
            await servers.WaitForBalanceAsync(cancellation);

            foreach (var workload in Workloads)
            {
                await RunRoundAsync(new PostgresRow(shape, workload, Callers.Max()), Warmup);
                foreach (var callers in Callers)
                {
                    var row = new PostgresRow(shape, workload, callers);
                    while (row.Ours.Count < Rounds)
                        await RunRoundAsync(row, TurnDuration);
                    done(row);
                }
            }

            async Task RunRoundAsync(PostgresRow row, TimeSpan duration)
            {
                row.Ours.Add(
                    await TakeTurnAsync(ours, row, duration, servers.ReadCpu, servers.ReadCpuOfEach, cancellation)
                );
                if (postgres is not null)
                    row.Postgres.Add(
                        await TakeTurnAsync(
                            postgres,
                            row,
                            duration,
                            () => TimeSpan.Zero,
                            postgresServers!.ReadCpuOfEach,
                            cancellation
                        )
                    );
            }
        }
        catch (Exception e) when (e is NpgsqlException or CommandException && cancellation.IsCancellationRequested)
        {
            // Ctrl-C also reaches the child processes, which then fail.
            throw new OperationCanceledException(cancellation);
        }
        catch (NpgsqlException e)
        {
            throw new CommandException(ExitCode.Failed, $"a request to PostgreSQL failed: {e.Message}");
        }
    }

    private async Task LoadArticlesAsync(IDatabase database, CancellationToken cancellation)
    {
        if (!Workloads.Any(workload => workload.UsesArticles))
            return;
        foreach (var articles in Article.Generate())
            await database.Articles.InsertAsync(articles, cancellation);
    }

    private static Task<Turn> TakeTurnAsync(
        IDatabase database,
        PostgresRow row,
        TimeSpan duration,
        Func<TimeSpan> readCpu,
        Func<TimeSpan[]> readServers,
        CancellationToken cancellation
    )
    {
        var load = row.Workload.Load(row.Callers, duration) with { Warmup = _runUp };
        return Turn.MeasureAsync(load, row.Workload.OperationOn(database), readCpu, readServers, cancellation);
    }
}
