using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Cluster.Access;

/// <summary>
/// Confines the GC barriers of users who are not administrators. Long transactions need barriers, but all keyspaces
/// share the safe points. So a user's barriers get a prefix, which isolates them from those of others, and block GC for
/// a day at most.
/// </summary>
internal static class UserGcBarriers
{
    private const long MaxTtlSeconds = 600;

    private static readonly TimeSpan _maxAge = TimeSpan.FromDays(1);

    /// <summary>Changes a request that is about barriers. Leaves all others alone.</summary>
    /// <returns>The error for the caller; null if the request may continue.</returns>
    public static string? Confine(IndexedAccessPolicy rules, Caller caller, object request, DateTimeOffset now)
    {
        if (rules.Allow(caller, AccessLevel.Admin))
            return null;
        switch (request)
        {
            case SetGCBarrierRequest or UpdateServiceGCSafePointRequest when !rules.ReadsSomeKeyspace(caller.Name):
                return PermissionDenied.Text(
                    $"{caller.Title} may read no keyspace, and so may not hold back garbage collection"
                );
            case SetGCBarrierRequest set:
                set.BarrierId = OwnId(caller, set.BarrierId);
                set.TtlSeconds = Math.Min(set.TtlSeconds, MaxTtlSeconds);
                return CheckAge(caller, set.BarrierTs, now);
            case UpdateServiceGCSafePointRequest update:
                update.ServiceId = ByteString.CopyFromUtf8(OwnId(caller, update.ServiceId.ToStringUtf8()));
                update.TTL = Math.Min(update.TTL, MaxTtlSeconds);
                return update.TTL > 0 ? CheckAge(caller, update.SafePoint, now) : null;
            case DeleteGCBarrierRequest delete:
                delete.BarrierId = OwnId(caller, delete.BarrierId);
                return null;
            case GetGCStateRequest read:
                read.ExcludeGcBarriers |= !rules.Allow(caller, AccessLevel.Monitor);
                return null;
            default:
                return null;
        }
    }

    /// <summary>The name of a user has no slash, so the ids of two users differ.</summary>
    private static string OwnId(Caller caller, string id) => $"user/{caller.Name}/{id}";

    private static string? CheckAge(Caller caller, ulong timestamp, DateTimeOffset now) =>
        timestamp >= (ulong)TimestampLayout.Compose((now - _maxAge).ToUnixTimeMilliseconds(), 0)
            ? null
            : PermissionDenied.Text($"{caller.Title} may not hold back garbage collection for more than a day");
}
