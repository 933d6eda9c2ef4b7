using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Unicode;
using TiKvActors.Client.Reads;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Tables;

/// <summary>Reads the records of a table as they are stored, without its class and its migrations.</summary>
internal sealed class StoredRecords(ISnapshot snapshot, string table, TableDefinition definition)
{
    /// <summary>A scan reads at most this many keys of a partition's other sections before it skips them.</summary>
    private const int BatchKeys = 128;

    private static readonly JsonDocumentOptions _json = new() { MaxDepth = 1000 };

    /// <summary>What a scan looks for: the records, unless it is set to the entries of an index.</summary>
    public TableSection Section { get; init; } = new TableKeys(table, definition.IsPartitioned).Records;

    /// <returns>Null if the value is not a JSON object.</returns>
    public static JsonElement? TryParse(byte[] value)
    {
        try
        {
            var isObject = value.AsSpan().TrimStart(" \t\r\n"u8) is [(byte)'{', ..] && Utf8.IsValid(value);
            return isObject ? JsonElement.Parse(value, _json) : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Returns whether a value lacks a migration that is active.</summary>
    public bool HasOlderForm(byte[] value) =>
        definition.ValueClass is null && RecordCodec.Unmark(value).Form < definition.Migration;

    /// <summary>
    /// Returns the section's pairs in key order, among the other keys that were read, so that callers can limit their
    /// work. <see cref="Section"/> tells them apart.
    /// </summary>
    /// <param name="from">The first key. Empty: the table's.</param>
    public async IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes from,
        bool keysOnly,
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        var rest = from.IsEmpty ? Section.Bounds : Section.Bounds with { Start = from };
        var options = new ScanOptions { Limit = Section.IsPartitioned ? BatchKeys : null, KeysOnly = keysOnly };
        while (true)
        {
            byte[]? last = null;
            await foreach (var pair in snapshot.ScanAsync(rest, options, cancellation).ConfigureAwait(false))
            {
                last = pair.Key;
                yield return pair;
            }

            if (last is null || !Section.IsPartitioned)
                yield break;
            rest = RestAfter(rest, last);
        }
    }

    /// <summary>Skips the other sections of a key's partition.</summary>
    private KeyRange RestAfter(KeyRange range, byte[] key)
    {
        if (TupleEncoding.TryReadParts(key) is [var name, var partition, ..])
        {
            TikvBytes section = Section.KeyOf(TupleKey.FromParts([partition]));
            if (section.Span.SequenceCompareTo(key) > 0)
                return range with { Start = section };
            if (!key.AsSpan().StartsWith(section.Span))
                return range with { Start = KeyRange.Prefix(TupleKey.FromParts([name, partition])).End };
        }

        return ContinuationToken.RestAfter(range, key);
    }
}
