using System.IO.Hashing;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Stores;

/// <summary>
/// Persists the journal positions that a <see cref="LostWriteDetector"/> has observed. The file has a checksum, because
/// one wrong bit would make this node accuse a healthy one. Not thread-safe.
/// </summary>
internal sealed class ObservedPositionsFile
{
    private const int ChecksumBytes = sizeof(ulong);

    private readonly string _file;
    private ObservedPositions _saved = new();

    /// <summary>Reads the file. If it is missing or damaged, no positions are known.</summary>
    /// <exception cref="IOException"/>
    public ObservedPositionsFile(string file, JournalIncarnations history)
    {
        _file = file;
        var bytes = File.Exists(file) ? File.ReadAllBytes(file) : [];
        if (bytes.Length >= ChecksumBytes && bytes.AsSpan().StartsWith(XxHash3.Hash(bytes.AsSpan(ChecksumBytes))))
            _saved = ObservedPositions.Parser.ParseFrom(bytes.AsSpan(ChecksumBytes));
        LostWriteDetector = new LostWriteDetector(history, _saved);
    }

    public LostWriteDetector LostWriteDetector { get; }

    /// <summary>Replaces the file durably, unless the observed positions are unchanged.</summary>
    /// <exception cref="IOException"/>
    public void Save()
    {
        var seen = LostWriteDetector.ToSaved();
        if (seen.Equals(_saved))
            return;
        var bytes = seen.ToByteArray();
        DurableFile.Write(_file, [.. XxHash3.Hash(bytes), .. bytes]);
        _saved = seen;
    }
}
