using System.Buffers;
using Google.Protobuf;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Rows;

namespace TiKvActors.Backup.Tests;

/// <summary>Builds ranges and backups without a cluster.</summary>
internal static class Samples
{
    public static ManifestSummary Summary { get; } =
        new(ClusterId: ulong.MaxValue, TikvApiVersion.V2, "the cluster", 10, EndTimestamp: 99)
        {
            Mark = new TimelineMark(1, 1),
            Timeline = new Timeline
            {
                Eras =
                {
                    new Era { Id = 1, Marks = 1 },
                },
            },
        };

    public static ByteString Bytes(string text) => ByteString.CopyFromUtf8(text);

    public static RowRange Range(string start, string end) =>
        new(KeyKind.Raw, null, ByteString.Empty, Bytes(start), Bytes(end));

    /// <summary>
    /// Writes a data file, and returns the content of its manifest. All that encryption must hide has the word
    /// "secret".
    /// </summary>
    public static async Task<ManifestContent> WriteRowsAsync(BackupFiles files)
    {
        var rows = new ArrayBufferWriter<byte>();
        PackedRow.Write(rows, "secret key"u8, "secret value"u8, validUntil: 0);
        var file = await files.WriteRowsAsync(rows.WrittenMemory, RowsChecksum.Of(rows.WrittenSpan), default);
        var range = Range("secret", "");
        return new ManifestContent(
            [new SavedKeyspace(1, "secret", default)],
            new Dictionary<string, string> { ["secret"] = "1" },
            [new PlacementRule { Id = "secret" }],
            [new ManifestSection(range, [new SavedRange(range.Start, range.End, file)])]
        );
    }

    public static async Task WriteBackupAsync(
        BackupLocation location,
        string name,
        BackupKey? key = null,
        ManifestSummary? summary = null
    )
    {
        var files = location.FilesOf(name, key);
        await files.WriteManifestAsync(summary ?? Summary, await WriteRowsAsync(files), default);
    }
}
