namespace TiKvActors.Storage.Mvcc;

/// <summary>Where a <see cref="SnapshotScanner"/> has stopped.</summary>
internal enum ScanStopReason
{
    /// <summary>It is at a row.</summary>
    Row,

    /// <summary>It has looked at as many keys as it may, without finding a row.</summary>
    Paused,

    /// <summary>It has passed the last key.</summary>
    End,
}
