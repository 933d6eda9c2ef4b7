using Akka.Event;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Caches the meta group's member table, as far as this node knows it. Newer tables come with responses from other
/// nodes, or from a member's own rows. The cache is kept in the file <c>members</c> of the data directory, if there is
/// one, so that a node with an old join list finds the group after a restart. It is only a hint, so the file is
/// replaced as a whole and not synced. Thread-safe.
/// </summary>
internal sealed class MemberCache
{
    /// <param name="Members">Empty until the node has found its cluster.</param>
    public sealed record Contents(MetaMemberList MemberList, IReadOnlyList<MetaMember> Members);

    private static readonly Contents _empty = new(new MetaMemberList(), []);

    private readonly Lock _gate = new();
    private readonly string? _file;
    private readonly ILoggingAdapter _log;
    private volatile Contents _current;
    private Task _written = Task.CompletedTask;

    /// <summary>Reads the file.</summary>
    /// <param name="directory">The data directory; empty if none.</param>
    public MemberCache(string directory, ILoggingAdapter log)
    {
        _file = directory.Length == 0 ? null : FileIn(directory);
        _log = log;
        _current = ContentsOf(Read(_file, log) ?? _empty.MemberList, _empty) ?? _empty;
    }

    public Contents Current => _current;

    /// <summary>Returns the table that a node has saved in its directory; null if it has saved none.</summary>
    public static MetaMemberList? Peek(string directory) =>
        Read(FileIn(directory), NoLogger.Instance) is { Table: not null } memberList ? memberList : null;

    /// <param name="replaces">
    /// True if the known table may be of another group, so that its revision means nothing.
    /// </param>
    /// <returns>Whether this changed the member list.</returns>
    public bool Update(MetaMemberList memberList, bool replaces = false)
    {
        lock (_gate)
        {
            var known = replaces ? _empty : _current;
            var isNewer = known.MemberList.Table is null || memberList.Revision > known.MemberList.Revision;
            if (!isNewer || ContentsOf(memberList, known) is not { } contents)
                return false;
            _current = contents;
            // Write one version after the other, so that the newest remains.
            _written = _written.ContinueWith(_ => Write(memberList), TaskScheduler.Default);
            return true;
        }
    }

    /// <summary>
    /// Records that a member was reached at this address. Applies until a new table changes the member's entry.
    /// </summary>
    /// <returns>Whether this changed the member list.</returns>
    public bool RecordAddress(ulong id, string address)
    {
        lock (_gate)
        {
            if (_current.Members.All(m => m.Id != id || m.Address == address))
                return false;
            var found = new MetaMember { Id = id, Address = address };
            _current = _current with { Members = [.. _current.Members.Select(m => m.Id == id ? found : m)] };
            return true;
        }
    }

    /// <returns>Null if the table has no current members.</returns>
    private static Contents? ContentsOf(MetaMemberList memberList, Contents known) =>
        memberList.Table is { } table && MemberTableRules.Present(table) is { Count: > 0 } members
            ? new Contents(
                memberList,
                [.. members.Select(m => IsNewEntry(m, known) ? m : known.Members.First(old => old.Id == m.Id))]
            )
            : null;

    private static bool IsNewEntry(MetaMember member, Contents known) =>
        known.MemberList.Table is not { } table || !MemberTableRules.Present(table).Contains(member);

    private static string FileIn(string directory) => Path.Combine(directory, "members");

    private static MetaMemberList? Read(string? file, ILoggingAdapter log)
    {
        try
        {
            return file is null || !File.Exists(file) ? null : MetaMemberList.Parser.Parse(File.ReadAllBytes(file));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            // The file isn't synced, so it can be damaged after a crash of the machine.
            log.MembersFileFailed(file!, e);
            return null;
        }
    }

    private void Write(MetaMemberList memberList)
    {
        // Don't create the directory here: the code that opens it has to know whether it is new.
        if (_file is null || !Directory.Exists(Path.GetDirectoryName(_file)))
            return;
        try
        {
            File.WriteAllBytes(_file + ".tmp", memberList.ToByteArray());
            File.Move(_file + ".tmp", _file, overwrite: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _log.MembersFileFailed(_file, e);
        }
    }
}
