using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Regions;

/// <summary>Tells a store's raw keys from its transactional ones. Thread-safe.</summary>
internal sealed class KeyKindClassifier(APIVersion mode, StoreEngines engines)
{
    public APIVersion ApiVersion => mode;

    /// <inheritdoc cref="StoreEngines.KeyKind"/>
    public KeyKind KeyKind => engines.KeyKind;

    /// <summary>
    /// Whether the cluster has transactional keys. If not, the column families for locks and versions don't contain
    /// transactional rows.
    /// </summary>
    public bool HasTransactions => ApiVersion == APIVersion.V2 || KeyKind == KeyKind.Transactional;

    /// <summary>
    /// False if the store can't distinguish transactional keys from raw ones yet. It may have got rows from other
    /// stores before it knows.
    /// </summary>
    public bool KnowsKeyKind => ApiVersion != APIVersion.V1 || KeyKind != KeyKind.Unknown;

    /// <summary>Returns whether a region key is transactional. Otherwise it is raw.</summary>
    public bool IsTransactional(ReadOnlySpan<byte> regionKey) =>
        ApiVersion == APIVersion.V2 ? !KeyspaceKeys.IsRawRow(regionKey) : KeyKind == KeyKind.Transactional;
}
