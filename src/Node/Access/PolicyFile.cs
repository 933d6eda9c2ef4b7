using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Node.Access;

/// <summary>
/// The file <c>access</c> in a data directory: a CRC-32, and the last <see cref="AccessPolicy"/>. With it, a node that
/// starts while PD is unavailable can serve users.
/// </summary>
internal sealed class PolicyFile(string directory)
{
    private const int ChecksumBytes = 4;

    public string Path { get; } = System.IO.Path.Combine(directory, "access");

    /// <summary>
    /// When PD last confirmed the policy, in UTC. It is kept as the file's time, so a restart doesn't renew old grants.
    /// </summary>
    public DateTime ConfirmedAt
    {
        get => File.GetLastWriteTimeUtc(Path);
        set => File.SetLastWriteTimeUtc(Path, value);
    }

    /// <returns>
    /// Null if the file is missing, unreadable or damaged. The node then refuses users until PD responds.
    /// </returns>
    public AccessPolicy? Read()
    {
        try
        {
            var bytes = File.ReadAllBytes(Path);
            return bytes.Length >= ChecksumBytes && bytes.AsSpan().StartsWith(Crc32.Hash(bytes.AsSpan(ChecksumBytes)))
                ? AccessPolicy.Parser.Parse(bytes[ChecksumBytes..])
                : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            return null;
        }
    }

    public void Write(AccessPolicy policy)
    {
        var bytes = policy.ToByteArray();
        DurableFile.Write(Path, [.. Crc32.Hash(bytes), .. bytes]);
    }
}
