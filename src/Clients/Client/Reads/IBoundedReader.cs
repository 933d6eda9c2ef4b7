namespace TiKvActors.Client;

/// <summary>A reader with a batch get for values of unknown sizes.</summary>
internal interface IBoundedReader
{
    ITikvSerializer Serializer { get; }

    /// <summary>Reads the values of as many of the first keys as a few megabytes hold, and at least one.</summary>
    Task<IReadOnlyList<byte[]?>> BatchGetFirstAsync(IReadOnlyList<TikvBytes> keys, CancellationToken cancellationToken);
}

internal static class BoundedReads
{
    /// <inheritdoc cref="IBoundedReader.BatchGetFirstAsync"/>
    public static Task<IReadOnlyList<byte[]?>> BatchGetFirstAsync(
        this ITransactionalReader reader,
        IReadOnlyList<TikvBytes> keys,
        CancellationToken cancellation
    ) => ReaderHandle.Open(reader).BatchGetFirstAsync(keys, cancellation);
}
