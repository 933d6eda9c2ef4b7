using System.Globalization;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Serialization;
using Google.Protobuf;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Format;

/// <summary>Converts a manifest to JSON with a checksum, and back (docs/internals/backup.md).</summary>
internal static class ManifestCodec
{
    private const string FormatName = "tikv-actors-backup";
    private const int Version = 1;

    /// <summary>The same format. Release 1.0.0-rc.1 refuses it, and would otherwise drop the grants.</summary>
    private const int VersionWithGrants = 2;

    private const string FullType = "full";
    public const string LogType = "log";

    private static readonly JsonSerializerOptions _json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        RespectNullableAnnotations = true,
        RespectRequiredConstructorParameters = true,
        Converters =
        {
            new JsonStringEnumConverter(JsonNamingPolicy.CamelCase, allowIntegerValues: false),
            // Many JSON tools would round numbers of 64 bits.
            new AsText<ulong>(
                n => n.ToString(CultureInfo.InvariantCulture),
                text => ulong.Parse(text, CultureInfo.InvariantCulture)
            ),
            new AsText<ByteString>(
                bytes => Convert.ToHexStringLower(bytes.Span),
                text => ByteString.CopyFrom(Convert.FromHexString(text))
            ),
            new AsText<PlacementRule>(JsonFormatter.Default.Format, PlacementRule.Parser.ParseJson),
            new AsText<RuleGroup>(JsonFormatter.Default.Format, RuleGroup.Parser.ParseJson),
            new AsText<AccessPolicy>(JsonFormatter.Default.Format, AccessPolicy.Parser.ParseJson),
            new AsText<BackupScheduleSpec>(JsonFormatter.Default.Format, BackupScheduleSpec.Parser.ParseJson),
            new AsText<Timeline>(
                t => t.ToByteString().ToBase64(),
                text => Timeline.Parser.ParseFrom(ByteString.FromBase64(text))
            ),
        },
    };

    public static bool AreEqual(ManifestContent a, ManifestContent b) =>
        JsonSerializer.Serialize(a, _json) == JsonSerializer.Serialize(b, _json);

    public static byte[] Encode(
        ManifestSummary summary,
        ManifestContent content,
        BackupKey? key,
        string type = FullType
    )
    {
        var summaryJson = JsonSerializer.SerializeToUtf8Bytes(summary, _json);
        var contentJson = JsonSerializer.SerializeToUtf8Bytes(content, _json);
        if (key is not null)
            contentJson = JsonSerializer.SerializeToUtf8Bytes(key.Encrypt(contentJson, associated: summaryJson));
        using var file = new MemoryStream();
        using (var json = new Utf8JsonWriter(file, new JsonWriterOptions { Indented = true, NewLine = "\n" }))
        {
            json.WriteStartObject();
            json.WriteString("format", FormatName);
            json.WriteNumber("version", content.Policies is { HasGrants: true } ? VersionWithGrants : Version);
            json.WriteString("type", type);
            json.WritePropertyName("summary");
            json.WriteRawValue(summaryJson, skipInputValidation: true);
            json.WritePropertyName("content");
            json.WriteRawValue(contentJson, skipInputValidation: true);
            json.WriteString("sha256", HashOf(summaryJson, contentJson));
            json.WriteEndObject();
        }

        return file.ToArray();
    }

    /// <param name="name">The name of the file, for messages.</param>
    /// <exception cref="BackupUnreadableException">The file is damaged, or has an unsupported format.</exception>
    /// <exception cref="BackupException">The key is wrong.</exception>
    public static Manifest Decode(byte[] file, string name, BackupKey? key, string type = FullType)
    {
        try
        {
            using var document = JsonDocument.Parse(file);
            var manifest = Decode(document.RootElement, name, key, type);
            CheckSupported(manifest, name);
            return manifest;
        }
        catch (CryptographicException e)
        {
            throw new BackupException($"wrong encryption key: {name} was encrypted with another one", e);
        }
        catch (Exception e)
            when (e
                    is JsonException
                        or KeyNotFoundException
                        or InvalidOperationException
                        or FormatException
                        or OverflowException
                        or IOException
            )
        {
            throw new BackupUnreadableException(
                $"{name} is damaged: it is truncated, or is not the manifest of a backup",
                e
            );
        }
    }

    private static Manifest Decode(JsonElement root, string name, BackupKey? key, string expectedType)
    {
        if (root.GetProperty("format").GetString() != FormatName)
            throw new JsonException("unknown format");
        var version = root.GetProperty("version").GetInt32();
        var type = root.GetProperty("type").GetString();
        if (version is not (Version or VersionWithGrants) || type != expectedType)
        {
            throw new BackupUnreadableException(
                $"{name} describes a {type} backup of format version {version}, "
                    + $"but this program reads only {expectedType} backups up to version {VersionWithGrants}: "
                    + "use a newer release"
            );
        }

        var content = root.GetProperty("content");
        var summaryJson = JsonMarshal.GetRawUtf8Value(root.GetProperty("summary"));
        var contentJson = JsonMarshal.GetRawUtf8Value(content);
        if (root.GetProperty("sha256").GetString() != HashOf(summaryJson, contentJson))
            throw new BackupUnreadableException($"{name} is damaged: its checksum doesn't match");
        var summary = Parse<ManifestSummary>(summaryJson);
        if (content.ValueKind != JsonValueKind.String)
            return new Manifest(summary, Parse<ManifestContent>(contentJson), IsEncrypted: false);
        var decrypted = key?.Decrypt(content.GetBytesFromBase64(), associated: summaryJson);
        return new Manifest(summary, decrypted is null ? null : Parse<ManifestContent>(decrypted), IsEncrypted: true);
    }

    /// <summary>Refuses the manifests of unreleased builds, which have the same version number.</summary>
    private static void CheckSupported(Manifest manifest, string name)
    {
        // With wide keyspace ids, the sections for keyspaces that were never created end at "s" and "y".
        var hasWideIds =
            manifest.Content is { Keyspaces.Count: > 0 } content
            && content.Sections.Any(section => section.Range is { Keyspace: null, End.Span: [(byte)'s' or (byte)'y'] });
        if (hasWideIds || manifest.Summary.Mark == default)
            throw new BackupUnreadableException(
                $"{name} was written by an unreleased build in a format that this program does not support: "
                    + "restore it with that build, export the keys, and import them into a new cluster"
            );
    }

    private static T Parse<T>(ReadOnlySpan<byte> json) =>
        JsonSerializer.Deserialize<T>(json, _json) ?? throw new JsonException("null");

    private static string HashOf(ReadOnlySpan<byte> summary, ReadOnlySpan<byte> content) =>
        Convert.ToHexStringLower(SHA256.HashData([.. summary, .. content]));

    private sealed class AsText<T>(Func<T, string> format, Func<string, T> parse) : JsonConverter<T>
    {
        public override T Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            parse(reader.GetString() ?? throw new JsonException("null"));

        public override void Write(Utf8JsonWriter writer, T value, JsonSerializerOptions options) =>
            writer.WriteStringValue(format(value));
    }
}
