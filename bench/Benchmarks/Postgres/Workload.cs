using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>An operation that both databases repeat on random keys.</summary>
/// <param name="Id">Names the workload on the command line and in JSON.</param>
internal sealed record Workload(string Id, string Title, Func<IDatabase, LoadGenerator.Operation> OperationOn)
{
    public const int ScanLength = 50;

    public static IReadOnlyList<Workload> All { get; } =
    [
        new("read", "read one key", Read),
        new("scan", $"scan {ScanLength}", Scan),
        new("write", "write one key", database => database.WriteAsync),
        new("transfer", "transfer: read two, write both", Transfer),
        new("hot", "transfer with locks, one of 4 hot keys", HotTransfer),
    ];

    public LoadOptions Load(int callers, TimeSpan duration) =>
        new()
        {
            Workload = Title,
            Clients = callers,
            // A scan from any of these keys has its full length.
            Keys = Accounts.Count - ScanLength,
            ValueBytes = Accounts.ValueBytes,
            Warmup = TimeSpan.Zero,
            Duration = duration,
        };

    private static LoadGenerator.Operation Read(IDatabase database) =>
        async (key, _, cancellation) =>
        {
            if (await database.ReadAsync(key, cancellation) is null)
                throw new CommandException(ExitCode.Failed, "a read did not find its key");
        };

    private static LoadGenerator.Operation Scan(IDatabase database) =>
        async (key, _, cancellation) =>
        {
            var rows = await database.ScanAsync(key, cancellation);
            if (rows != ScanLength)
                throw new CommandException(ExitCode.Failed, $"a scan returned {rows} rows instead of {ScanLength}");
        };

    private static LoadGenerator.Operation Transfer(IDatabase database) =>
        (key, _, cancellation) =>
            database.TransferAsync(key, Accounts.RandomColdKey(except: key), locks: false, cancellation);

    private static LoadGenerator.Operation HotTransfer(IDatabase database) =>
        (_, _, cancellation) =>
            database.TransferAsync(Accounts.RandomHotKey(), Accounts.RandomColdKey(), locks: true, cancellation);
}
