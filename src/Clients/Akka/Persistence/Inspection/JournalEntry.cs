using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Persistence.Inspection;

internal enum EntryKind
{
    Event,
    Snapshot,
}

/// <summary>An event or a snapshot as it is stored. Tools show it without its type and its serializer.</summary>
/// <param name="Ticks">When it was written, in UTC.</param>
/// <param name="Payload">May have only the beginning of a snapshot's data.</param>
/// <param name="Bytes">The size of the whole data.</param>
internal sealed partial record JournalEntry(long SequenceNr, long Ticks, Payload Payload, long Bytes)
{
    /// <summary>More than the class name that Akka's default serializer writes in front of an object.</summary>
    private const int HeaderBytes = 4096;

    public IReadOnlyList<string> Tags { get; init; } = [];

    /// <summary>The incarnation of the actor that wrote an event; null for a snapshot.</summary>
    public string? Writer { get; init; }

    /// <summary>The manifest of the event adapter; null if there is none.</summary>
    public string? AdapterManifest { get; init; }

    /// <summary>Why the entry can't be read; null if it can. Such an entry has only its sequence number.</summary>
    public string? Defect { get; init; }

    public bool IsJson { get; } = BeginsAsJson(Payload.Data.Span, isWhole: Payload.Data.Length == Bytes);

    /// <summary>When it was written, in Unix milliseconds.</summary>
    public long Time =>
        new DateTimeOffset(Math.Clamp(Ticks, 0, DateTime.MaxValue.Ticks), TimeSpan.Zero).ToUnixTimeMilliseconds();

    /// <summary>The serializer's manifest, or else the class that the JSON names. Empty if there is neither.</summary>
    public string TypeName
    {
        get
        {
            if (Payload.Manifest.Length > 0 || !IsJson)
                return Payload.Manifest;
            var name = Header().Match(TextOf(HeaderBytes)).Groups["type"].Value;
            // The assembly follows the last comma.
            return name.Contains(',') ? name[..name.LastIndexOf(',')] : name;
        }
    }

    /// <summary>
    /// Returns the first bytes of the data as one line that cannot control a terminal. JSON stays JSON with the same
    /// meaning. Other data is escaped like a key.
    /// </summary>
    public string TextOf(int maxBytes)
    {
        var data = Payload.Data.Span[..Math.Min(Payload.Data.Length, maxBytes)];
        var cut = data.Length < Bytes ? "…" : "";
        if (!IsJson)
            return KeyText.Escape(data) + cut;
        // In JSON, a tab or a line break can only be white space between tokens.
        var json = Invisible()
            .Replace(Encoding.UTF8.GetString(data), found =>
                found.Value is "\t" or "\r" or "\n" ? " " : $@"\u{(int)found.Value[0]:X4}"
            );
        // The cut may be inside a character.
        return cut.Length > 0 ? json.TrimEnd('\uFFFD') + cut : json;
    }

    /// <summary>Returns the beginning of <see cref="TextOf"/>, without the class name in front of JSON.</summary>
    public string Preview(int maxChars)
    {
        var text = IsJson ? Header().Replace(TextOf(2 * HeaderBytes), "{") : TextOf(HeaderBytes);
        if (text.Length <= maxChars)
            return text;
        return $"{text[..(char.IsLowSurrogate(text[maxChars]) ? maxChars - 1 : maxChars)]}…";
    }

    /// <summary>A bare number doesn't count, because short binary data is often one by chance.</summary>
    private static bool BeginsAsJson(ReadOnlySpan<byte> data, bool isWhole)
    {
        // The cut may be inside a character.
        var text = isWhole ? data : data[..(data.LastIndexOfAnyInRange((byte)0, (byte)0x7F) + 1)];
        if (text is not [(byte)'{' or (byte)'[' or (byte)'"', ..] || !Utf8.IsValid(text))
            return false;
        var reader = new Utf8JsonReader(text, isWhole, new JsonReaderState(new() { MaxDepth = 1000 }));
        try
        {
            while (reader.Read()) { }
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    [GeneratedRegex("""^\{("\$id":"\d+",)?"\$type":"(?<type>[^"\\]*)",?""")]
    private static partial Regex Header();

    [GeneratedRegex(@"[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]")]
    private static partial Regex Invisible();
}
