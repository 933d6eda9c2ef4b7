using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Converts PD's timestamps to physical time.</summary>
internal static class LockExpiry
{
    private const int LogicalBits = 18;

    public static bool IsExpired(LockRecord found, ulong currentTs) =>
        (found.StartTs >> LogicalBits) + found.TtlMs < currentTs >> LogicalBits;
}
