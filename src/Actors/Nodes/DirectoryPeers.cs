using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Nodes;

/// <summary>What a data directory says about the other nodes of its cluster. Needs no lock.</summary>
internal static class DirectoryPeers
{
    private const string Replace =
        "Replace this store by a new one, which copies the data from the other stores "
        + "(docs/operating/recovery.md#replace-a-damaged-store)";

    private const string Restore =
        "No other node has this data. Move the directory away, and restore a backup into a new one: "
        + "tkv restore LOCATION --data DIR";

    private const string ReplaceOrRestore =
        "If the cluster has other stores, replace this one (docs/operating/recovery.md#replace-a-damaged-store). "
        + "Otherwise move the directory away, and restore a backup into a new one: tkv restore LOCATION --data DIR";

    /// <summary>Returns whether a directory names another store or PD member.</summary>
    /// <exception cref="StorageException">A file that would tell is damaged.</exception>
    public static bool Exist(string directory)
    {
        try
        {
            return Read(directory) ?? StoreEngines.PeekIdent(directory) is not null;
        }
        catch (CorruptionException e)
        {
            throw WithRemedy(e, ReplaceOrRestore);
        }
    }

    /// <summary>Returns what to do about a damaged directory, without a final full stop.</summary>
    public static string RemedyForDamage(string directory)
    {
        try
        {
            return Read(directory) switch
            {
                true => Replace,
                false => Restore,
                null => ReplaceOrRestore,
            };
        }
        catch (Exception e) when (e is StorageException or IOException or UnauthorizedAccessException)
        {
            return ReplaceOrRestore;
        }
    }

    public static StorageException WithRemedy(Exception damage, string remedy) =>
        new($"{damage.Message.TrimEnd('.')}. {remedy}", damage);

    /// <returns>Null unless the directory has its identity, and belongs to a PD member.</returns>
    private static bool? Read(string directory)
    {
        var storeId = StoreEngines.PeekIdent(directory)?.StoreId;
        if (!StoreEngines.Exist(directory) || StoreEngines.PeekMetaMembership(directory) is not { } own)
            return null;
        var hasOtherPd = MemberCache.Peek(directory) is { } latest
            ? MemberTableRules.Present(latest.Table).Any(member => member.Id != own.MemberId)
            : own.Added || own.First.Count > 1;
        return hasOtherPd || StoreAddressFile.Load(directory).Read().Any(store => store.Id != storeId);
    }
}
