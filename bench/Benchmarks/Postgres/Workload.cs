using TiKvActors.Host.Bench;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>An operation that both databases repeat on random keys.</summary>
/// <param name="Id">Names the workload on the command line and in JSON.</param>
internal sealed record Workload(string Id, string Title, Func<IDatabase, LoadGenerator.Operation> OperationOn)
{
    public const int ScanLength = 50;
    private const int BatchKeys = 20;
    private const int CountedKeys = 10_000;

    public static IReadOnlyList<Workload> All { get; } =
    [
        new("read", "read one key", Read),
        new("scan", $"scan {ScanLength}", Scan),
        new("write", "write one key", database => database.WriteAsync),
        new("transfer", "transfer: read two, write both", Transfer),
        new("hot", "transfer with locks, one of 4 hot keys", HotTransfer),
        new("batch", $"batch get of {BatchKeys} random keys", BatchGet),
        new("count", "count 10,000 keys", Count),
        // This follows the reads of accounts, because it adds keys between them.
        new("insert", "insert a row with three index entries", Insert),
        new("table-get", "look up by a unique index", FindArticle) { UsesArticles = true },
        new("table-page", $"the newest {Article.PageSize} by an index", ListArticles) { UsesArticles = true },
        new("table-insert", "insert with two indexes", InsertArticle) { UsesArticles = true },
    ];

    public bool UsesArticles { get; init; }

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

    private static LoadGenerator.Operation FindArticle(IDatabase database) =>
        async (_, _, cancellation) =>
        {
            if (
                await database.Articles.FindAsync(Article.SlugOf(Random.Shared.Next(Article.Count)), cancellation)
                is null
            )
                throw new CommandException(ExitCode.Failed, "a look-up did not find its article");
        };

    private static LoadGenerator.Operation ListArticles(IDatabase database) =>
        async (_, _, cancellation) =>
        {
            var page = await database.Articles.NewestOfAsync(Article.AuthorOf(Random.Shared.Next()), cancellation);
            if (page.Count != Article.PageSize)
                throw new CommandException(ExitCode.Failed, $"a page has only {page.Count} articles");
        };

    private static LoadGenerator.Operation InsertArticle(IDatabase database) =>
        (_, _, cancellation) => database.Articles.InsertAsync([Article.Of(Random.Shared.NextInt64())], cancellation);

    private static byte[] NewKey() =>
        [.. Accounts.RandomColdKey(), .. BitConverter.GetBytes(Random.Shared.NextInt64())];

    private static LoadGenerator.Operation Transfer(IDatabase database) =>
        (key, _, cancellation) =>
            database.TransferAsync(key, Accounts.RandomColdKey(except: key), locks: false, cancellation);

    private static LoadGenerator.Operation HotTransfer(IDatabase database) =>
        (_, _, cancellation) =>
            database.TransferAsync(Accounts.RandomHotKey(), Accounts.RandomColdKey(), locks: true, cancellation);
}
