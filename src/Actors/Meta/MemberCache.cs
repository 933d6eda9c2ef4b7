using Akka.Event;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Regions.Meta;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Caches the member list of the meta group, as far as this node knows it. It starts with the configured list. Newer
/// tables replace it; they come with answers from members, or from a member's own rows. The cache is kept in the file
/// <c>members</c> of the data directory, if there is one, so that a node with an old configured list finds the group
/// after a restart. It is only a hint, so the file is replaced as a whole and not synced. Thread-safe.
/// </summary>
public sealed class MemberCache
{
    /// <param name="Members">Not empty.</param>
    public sealed record Contents(MetaMemberBook Book, IReadOnlyList<MetaMember> Members);

    private readonly Lock _gate = new();
    private readonly string? _file;
    private readonly ILoggingAdapter _log;
    private volatile Contents _current;
    private Task _written = Task.CompletedTask;

    /// <summary>Reads the file.</summary>
    /// <param name="listed">Not empty.</param>
    /// <param name="directory">The data directory; empty if there is none.</param>
    public MemberCache(IReadOnlyList<MetaMember> listed, string directory, ILoggingAdapter log)
    {
        _file = directory.Length == 0 ? null : FileIn(directory);
        _log = log;
        _current = new Contents(new MetaMemberBook(), listed);
        // If the table knows none of the configured members, it is that of a group which was lost and replaced.
        if (Read(_file, log) is { Table: { } table } book && listed.Any(m => MemberTable.Find(table, m.Id) is not null))
            _current = ContentsOf(book) ?? _current;
    }

    public Contents Current => _current;

    /// <summary>Returns the members that a node has saved in its directory; null if it has saved none.</summary>
    public static IReadOnlyList<MetaMember>? Peek(string directory) =>
        Read(FileIn(directory), NoLogger.Instance)?.Table is { } table ? MemberTable.Present(table) : null;

    /// <returns>Whether this changed the member list.</returns>
    public bool Update(MetaMemberBook book)
    {
        lock (_gate)
        {
            if (book.Revision <= _current.Book.Revision || ContentsOf(book) is not { } contents)
                return false;
            _current = contents;
            // Write one version after the other, so that the newest remains.
            _written = _written.ContinueWith(_ => Write(book), TaskScheduler.Default);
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
    private Contents? ContentsOf(MetaMemberBook book) =>
        book.Table is { } table && MemberTable.Present(table) is { Count: > 0 } members
            ? new Contents(
                book,
                [.. members.Select(m => IsNewEntry(m) ? m : _current.Members.First(known => known.Id == m.Id))]
            )
            : null;

    private bool IsNewEntry(MetaMember member) =>
        _current.Book.Table is not { } table || !MemberTable.Present(table).Contains(member);

    private static string FileIn(string directory) => Path.Combine(directory, "members");

    private static MetaMemberBook? Read(string? file, ILoggingAdapter log)
    {
        try
        {
            return file is null || !File.Exists(file) ? null : MetaMemberBook.Parser.Parse(File.ReadAllBytes(file));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            // The file isn't synced, so it can be damaged after a crash of the machine.
            log.MembersFileFailed(file!, e);
            return null;
        }
    }

    private void Write(MetaMemberBook book)
    {
        // Don't create the directory here: the code that opens it has to know whether it is new.
        if (_file is null || !Directory.Exists(Path.GetDirectoryName(_file)))
            return;
        try
        {
            File.WriteAllBytes(_file + ".tmp", book.ToByteArray());
            File.Move(_file + ".tmp", _file, overwrite: true);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _log.MembersFileFailed(_file, e);
        }
    }
}
