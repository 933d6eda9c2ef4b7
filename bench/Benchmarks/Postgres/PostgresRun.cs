using Npgsql;
using TiKvActors.Benchmarks.Comparison;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>Runs the same workloads on this build and on PostgreSQL, in turns. SQLite joins for embedded tables.</summary>
internal sealed class PostgresRun
{
    public const string Embedded = "embedded";
    public const string Cluster = "cluster";

    /// <summary>With default settings, a table of this size stays in one region.</summary>
    public const int DefaultOrderCount = 1_000_000;

    /// <summary>The jobs with which a queue begins, so that no worker finds it empty.</summary>
    private const int Backlog = 5000;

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

    /// <summary>The number of orders with which the workloads of tables begin.</summary>
    public required int OrderCount { get; init; }

    /// <summary>Whether PostgreSQL gets its orders through Marten, instead of SQL statements.</summary>
    public required bool UsesMarten { get; init; }

    /// <summary>Whether the two indexes that our queries use hold copies of the orders.</summary>
    public required bool IsCovering { get; init; }

    /// <summary>Whether our client of a cluster sends actor messages.</summary>
    public bool UsesActors { get; init; }

    /// <summary>Settings of our nodes for the workloads of tables and jobs, as <c>key=value</c>.</summary>
    public required string[] Settings { get; init; }

    /// <summary>Runs the workloads on new databases.</summary>
    /// <exception cref="CommandException">A database did not start, or an operation failed.</exception>
    public async Task RunAsync(string shape, Action<PostgresRow> done, CancellationToken cancellation)
    {
        try
        {
            await RunAsync(shape, LoadOurAccountsAsync, LoadTheirAccountsAsync, done, cancellation);
            await RunAsync(shape, LoadOurOrdersAsync, LoadTheirOrdersAsync, done, cancellation);
            await RunAsync(shape, LoadOurJobsAsync, LoadTheirJobsAsync, done, cancellation);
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

        Task<IDatabase> LoadOurAccountsAsync(OwnServers servers) => servers.StartWithAccountsAsync(shape, cancellation);

        async Task<IDatabase> LoadTheirAccountsAsync(NpgsqlDataSource pool)
        {
            var database = new PostgresDatabase(pool);
            await database.LoadAsync(cancellation);
            return database;
        }

        async Task<Orders> LoadOurOrdersAsync(OwnServers servers)
        {
            var client = await servers.StartAsync(shape, Settings, cancellation);
            var orders = new OwnOrders(client.Transactions, OrderCount, IsCovering);
            await orders.LoadAsync(cancellation);
            return orders;
        }

        async Task<Orders> LoadTheirOrdersAsync(NpgsqlDataSource pool)
        {
            Orders orders = UsesMarten ? new MartenOrders(pool, OrderCount) : new SqlOrders(pool, OrderCount);
            await orders.LoadAsync(cancellation);
            return orders;
        }

        async Task<IJobs> LoadOurJobsAsync(OwnServers servers)
        {
            var jobs = new OwnJobs(await servers.StartAsync(shape, Settings, cancellation));
            await jobs.StartAsync(Callers.Max(), cancellation);
            return await FillAsync(jobs);
        }

        async Task<IJobs> LoadTheirJobsAsync(NpgsqlDataSource pool)
        {
            var jobs = new SqlJobs(pool);
            await jobs.CreateAsync(cancellation);
            return await FillAsync(jobs);
        }

        async Task<IJobs> FillAsync(IJobs jobs)
        {
            await Parallel.ForAsync(0, Backlog, cancellation, async (_, token) => await jobs.EnqueueAsync(token));
            return jobs;
        }
    }

    private async Task CheckRegionsAsync(object ours, CancellationToken cancellation)
    {
        var claimsOne = Settings.Length == 0 && OrderCount <= DefaultOrderCount;
        if (claimsOne && ours is OwnOrders orders && !await orders.IsInOneRegionAsync(cancellation))
            throw new CommandException(ExitCode.Failed, "the table was split, but the results are for one region");
    }

    /// <summary>Runs the workloads that use one kind of data, on servers of their own.</summary>
    private async Task RunAsync<TData>(
        string shape,
        Func<OwnServers, Task<TData>> loadOurs,
        Func<NpgsqlDataSource, Task<TData>> loadTheirs,
        Action<PostgresRow> done,
        CancellationToken cancellation
    )
        where TData : class
    {
        var workloads = Workloads.OfType<Workload<TData>>().ToList();
        if (workloads.Count == 0)
            return;
        using var postgresServers = Installation is null ? null : new PostgresServers(Installation);
        await using var pool = postgresServers?.Start(standbys: shape == Cluster ? 2 : 0);
        TData? theirs = null;
        if (pool is not null)
        {
            theirs = await loadTheirs(pool);
            await new PostgresDatabase(pool).AnalyzeAsync(cancellation);
        }

        using var sqlite = shape == Embedded && theirs is Orders ? new SqliteOrders(OrderCount) : null;
        if (sqlite is not null)
            await sqlite.LoadAsync(cancellation);
        await using var servers = new OwnServers { UsesActors = UsesActors };
        var ours = await loadOurs(servers);
        await using var workers = ours as IAsyncDisposable;
        foreach (var workload in workloads)
        {
            await RunRoundAsync(workload, new PostgresRow(shape, workload, Callers.Max()), Warmup);
            foreach (var callers in Callers)
            {
                var row = new PostgresRow(shape, workload, callers);
                while (row.Ours.Count < Rounds)
                    await RunRoundAsync(workload, row, TurnDuration);
                await CheckRegionsAsync(ours, cancellation);
                done(row);
            }
        }

        async Task RunRoundAsync(Workload<TData> workload, PostgresRow row, TimeSpan duration)
        {
            var load = workload.Load(row.Callers, duration) with { Warmup = _runUp };
            row.Ours.Add(await MeasureAsync(ours, servers.ReadCpu, servers.ReadCpuOfEach));
            if (theirs is not null)
                row.Postgres.Add(await MeasureAsync(theirs, () => TimeSpan.Zero, postgresServers!.ReadCpuOfEach));
            if (sqlite is TData third)
                row.Sqlite.Add(await MeasureAsync(third, () => TimeSpan.Zero, () => []));

            Task<Turn> MeasureAsync(TData data, Func<TimeSpan> readCpu, Func<TimeSpan[]> readServers) =>
                Turn.MeasureAsync(load, workload.OperationOn(data), readCpu, readServers, cancellation);
        }
    }
}
