using System.Text;
using Microsoft.Win32.SafeHandles;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// The contents of an <see cref="OwnerMark"/>: <c>RENEWAL TOKEN locked|unlocked PID HOST</c>. Renewals keep its length,
/// so they need no free space. Any other text is the mark of an unknown owner.
/// </summary>
internal sealed record OwnerMarkText(string Line)
{
    public const FileShare Sharing = FileShare.ReadWrite | FileShare.Delete;

    private const int MaxBytes = 512;
    private const string Locked = "locked";

    /// <summary>Whether the owner held a lock that every process on its machine observes.</summary>
    public bool HasReliableLock => Fields is [_, _, Locked, ..];

    /// <summary>Names the owner for an error, as in " by process 7 on shop-1"; empty if it is unknown.</summary>
    public string By =>
        Fields switch
        {
            [_, _, _, var process, var host] when host != Environment.MachineName => $" by process {process} on {host}",
            [_, _, _, var process, _] when process == $"{Environment.ProcessId}" => $" by this process ({process})",
            [_, _, _, var process, _] => $" by process {process}",
            _ => "",
        };

    private string[] Fields => Line.TrimEnd('\n').Split(' ', 5);

    public static OwnerMarkText OfThisProcess(bool hasReliableLock)
    {
        var locking = hasReliableLock ? Locked : "unlocked";
        return new($"0 {Guid.NewGuid():N} {locking} {Environment.ProcessId} {Environment.MachineName}\n");
    }

    /// <returns>Null if the directory has no mark.</returns>
    /// <exception cref="IOException"/>
    public static OwnerMarkText? Read(string root)
    {
        try
        {
            using var file = File.OpenHandle(OwnerMark.FileOf(root), share: Sharing);
            return Read(file);
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
    }

    public static OwnerMarkText Read(SafeFileHandle file)
    {
        Span<byte> bytes = stackalloc byte[MaxBytes];
        var length = RandomAccess.Read(file, bytes, fileOffset: 0);
        return new(Encoding.UTF8.GetString(bytes[..length]));
    }

    public OwnerMarkText Renewed(long renewal) => new($"{renewal:x16}{Line[Line.IndexOf(' ')..]}");

    public bool HasSameOwner(OwnerMarkText? other) => other?.Fields is [_, var token, ..] && token == Fields[1];
}
