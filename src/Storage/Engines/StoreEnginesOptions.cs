using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// The identity that a directory must have to be opened; null accepts any value. A new directory has no identity yet
/// and is always accepted.
/// </summary>
internal sealed record ExpectedIdentity(ulong? ClusterId = null, ulong? StoreId = null, APIVersion? ApiVersion = null);

internal sealed record StoreEnginesOptions
{
    public StorageSettings Settings { get; init; } = StorageSettings.Default;

    /// <summary>A block cache that outlives the engines. Null creates a new one.</summary>
    public SharedBlockCache? BlockCache { get; init; }

    public ExpectedIdentity Expected { get; init; } = new();

    /// <summary>The program that opens the directory. It must support the directory's cluster version.</summary>
    public ProgramVersion Program { get; init; } = ProgramVersion.Current;

    /// <summary>
    /// How long other stores may rely on a heartbeat of this process (docs/internals/leases.md). Zero if it sends none.
    /// </summary>
    public TimeSpan Support { get; init; }

    public FailPoints FailPoints { get; init; } = new();

    public TimeProvider Time { get; init; } = TimeProvider.System;
}
