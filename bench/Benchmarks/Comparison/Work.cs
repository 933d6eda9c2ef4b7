using TiKvActors.Host.Bench;

namespace TiKvActors.Benchmarks.Comparison;

internal enum Request
{
    Put,
    Get,

    /// <summary>A transaction that writes two distant keys, and reads nothing.</summary>
    Transaction,
}

/// <summary>One row of the comparison.</summary>
/// <param name="Id">Names the row on the command line and in JSON.</param>
/// <param name="Regions">The number of regions among which raw keys are divided in advance.</param>
internal sealed record Work(string Id, string Title, Request Request, int Clients, int Regions = 1)
{
    public const int FewKeys = 20_000;

    /// <summary>
    /// All rows. Those of a group share their clusters, so they are in the order of their regions. Rows that leave much
    /// data behind have their own group.
    /// </summary>
    public static IReadOnlyList<IReadOnlyList<Work>> Groups { get; } =
    [
        [
            new("put", "put, 64 clients, one region", Request.Put, 64),
            new("put-alone", "put, 1 client", Request.Put, 1),
            new("get", "get, 64 clients, one region", Request.Get, 64),
            new("txn", "transaction of two keys in two regions, 64 clients", Request.Transaction, 64),
            new("put-100", "put, 64 clients, 100 regions", Request.Put, 64, 100),
            new("get-100", "get, 64 clients, 100 regions", Request.Get, 64, 100),
            new("put-1000", "put, 64 clients, 1,000 regions", Request.Put, 64, 1000),
            new("put-1000-busy", "put, 256 clients, 1,000 regions", Request.Put, 256, 1000),
            new("get-1000", "get, 64 clients, 1,000 regions", Request.Get, 64, 1000),
            new("put-10000", "put, 64 clients, 10,000 regions", Request.Put, 64, 10_000),
            new("get-10000", "get, 64 clients, 10,000 regions", Request.Get, 64, 10_000),
        ],
        [new("put-4k", "put of 4 KiB, 64 clients", Request.Put, 64) { ValueBytes = 4096 }],
        [new("get-large", "get, 64 clients, 5 million keys", Request.Get, 64) { Keys = 5_000_000 }],
    ];

    public int Keys { get; init; } = FewKeys;

    public int ValueBytes { get; init; } = 100;

    /// <summary>False if the row is compared with the same work on <see cref="FewKeys"/> of its keys.</summary>
    public bool IsAgainstEtcd => Keys == FewKeys;

    public LoadOptions Load(TimeSpan duration) =>
        new()
        {
            Workload = Title,
            Clients = Clients,
            Keys = Keys,
            ValueBytes = ValueBytes,
            Warmup = TimeSpan.Zero,
            Duration = duration,
        };
}
