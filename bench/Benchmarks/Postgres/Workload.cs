using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>An operation that both databases repeat on random keys.</summary>
/// <param name="Id">Names the workload on the command line and in JSON.</param>
internal abstract record Workload(string Id, string Title)
{
    public const int ScanLength = 50;
    private const int BatchKeys = 20;
    private const int CountedKeys = 10_000;

    public static IReadOnlyList<Workload> All { get; } =
    [
        new Workload<IDatabase>("read", "read one key", Read),
        new Workload<IDatabase>("scan", $"scan {ScanLength}", Scan),
        new Workload<IDatabase>("write", "write one key", database => database.WriteAsync),
        new Workload<IDatabase>("transfer", "transfer: read two, write both", Transfer),
        new Workload<IDatabase>("hot", "transfer with locks, one of 4 hot keys", HotTransfer),
        new Workload<IDatabase>("batch", $"batch get of {BatchKeys} random keys", BatchGet),
        new Workload<IDatabase>("count", "count 10,000 keys", Count),
        // This follows the reads of accounts, because it adds keys between them.
        new Workload<IDatabase>("insert", "insert a row with three index entries", Insert),
        new Workload<Orders>("table-get", "look up by a unique index", orders => FindOrder(orders, orders.RandomId)),
        new Workload<Orders>("table-skewed", "look up, skewed", orders => FindOrder(orders, orders.SkewedId)),
        new Workload<Orders>("table-page", $"a customer's newest {Orders.PageSize}", ListOrders),
        new Workload<Orders>("table-scan", "scan 1,000 records", ScanOrders),
        new Workload<Orders>("table-insert", "insert with three indexes", InsertOrder),
        new Workload<Orders>("table-transfer", "read two, change both", ChangeOrders),
        new Workload<Orders>("table-child", "insert a child with a reference", InsertLine),
        new Workload<Orders>("table-load", $"insert a batch of {Orders.BatchSize}", InsertBatch),
        new Workload<IJobs>("job-enqueue", "enqueue a job", jobs =>
            (_, _, cancellation) => jobs.EnqueueAsync(cancellation)
        ),
        new Workload<IJobs>("job", "enqueue a job, and complete the oldest", RunJob),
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

    private static LoadGenerator.Operation BatchGet(IDatabase database) =>
        async (_, _, cancellation) =>
        {
            var numbers = new HashSet<int>(BatchKeys);
            while (numbers.Count < BatchKeys)
                numbers.Add(Random.Shared.Next(Accounts.Count));
            if (await database.BatchGetAsync([.. numbers.Select(LoadGenerator.Key)], cancellation) != BatchKeys)
                throw new CommandException(ExitCode.Failed, "a batch get did not find all its keys");
        };

    private static LoadGenerator.Operation Count(IDatabase database) =>
        async (_, _, cancellation) =>
        {
            var first = Random.Shared.Next(Accounts.Count - CountedKeys);
            var rows = await database.CountAsync(
                LoadGenerator.Key(first),
                LoadGenerator.Key(first + CountedKeys),
                cancellation
            );
            if (rows != CountedKeys)
                throw new CommandException(ExitCode.Failed, $"a count returned {rows} instead of {CountedKeys}");
        };

    private static LoadGenerator.Operation Insert(IDatabase database) =>
        (_, value, cancellation) => database.InsertAsync([NewKey(), NewKey(), NewKey(), NewKey()], value, cancellation);

    private static LoadGenerator.Operation FindOrder(Orders orders, Func<long> nextId) =>
        async (_, _, cancellation) =>
        {
            if (await orders.FindAsync(Orders.NumberOf(nextId()), cancellation) is null)
                throw new CommandException(ExitCode.Failed, "a look-up did not find its order");
        };

    private static LoadGenerator.Operation ListOrders(Orders orders) =>
        async (_, _, cancellation) =>
        {
            var page = await orders.NewestOfAsync(orders.RandomCustomer(), cancellation);
            if (page.Count != Orders.PageSize)
                throw new CommandException(ExitCode.Failed, $"a page has only {page.Count} orders");
        };

    private static LoadGenerator.Operation ScanOrders(Orders orders) =>
        async (_, _, cancellation) =>
        {
            var found = await orders.ScanAsync(orders.RandomScanStart(), cancellation);
            if (found.Count != Orders.ScanLength)
                throw new CommandException(ExitCode.Failed, $"a scan has only {found.Count} orders");
        };

    private static LoadGenerator.Operation InsertBatch(Orders orders) =>
        (_, _, cancellation) =>
            orders.InsertAsync([.. Enumerable.Range(0, Orders.BatchSize).Select(_ => orders.NewOrder())], cancellation);

    private static LoadGenerator.Operation InsertOrder(Orders orders) =>
        (_, _, cancellation) => orders.InsertAsync(orders.NewOrder(), cancellation);

    private static LoadGenerator.Operation ChangeOrders(Orders orders) =>
        (_, _, cancellation) =>
        {
            var from = orders.RandomId();
            var to = orders.RandomId();
            while (to == from)
                to = orders.RandomId();
            return orders.TransferAsync(from, to, cancellation);
        };

    private static LoadGenerator.Operation InsertLine(Orders orders) =>
        (_, _, cancellation) => orders.InsertAsync(new OrderLine(Guid.NewGuid(), orders.RandomId(), 1), cancellation);

    private static LoadGenerator.Operation RunJob(IJobs jobs) =>
        async (_, _, cancellation) =>
        {
            await jobs.EnqueueAsync(cancellation);
            await jobs.CompleteAsync(cancellation);
        };

    private static byte[] NewKey() =>
        [.. Accounts.RandomColdKey(), .. BitConverter.GetBytes(Random.Shared.NextInt64())];

    private static LoadGenerator.Operation Transfer(IDatabase database) =>
        (key, _, cancellation) =>
            database.TransferAsync(key, Accounts.RandomColdKey(except: key), locks: false, cancellation);

    private static LoadGenerator.Operation HotTransfer(IDatabase database) =>
        (_, _, cancellation) =>
            database.TransferAsync(Accounts.RandomHotKey(), Accounts.RandomColdKey(), locks: true, cancellation);
}

/// <summary>A workload on the accounts, the orders or the jobs.</summary>
internal sealed record Workload<TData>(string Id, string Title, Func<TData, LoadGenerator.Operation> OperationOn)
    : Workload(Id, Title);
