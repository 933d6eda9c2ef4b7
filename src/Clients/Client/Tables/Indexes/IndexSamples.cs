using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tables;

/// <param name="Record">A made-up record, as it would be stored.</param>
/// <param name="Values">A tuple of its indexed values.</param>
/// <param name="IsLocal">True if its times are local ones, which each time zone reads differently.</param>
internal sealed record IndexSample(string Record, byte[] Values, bool IsLocal = false);

/// <summary>
/// What the function of a stored index gives for some made-up records. Other programs read these like any record, and
/// compare the results of their own functions. They have a key of their own, so that format 1 needn't know of them.
/// </summary>
/// <param name="Id">That of the index.</param>
/// <param name="Form">The last migration that the records have been through.</param>
internal sealed record IndexSamples(ulong Id, int Version, int Form, List<IndexSample> Records)
{
    /// <summary>True if a build has found records that the application must correct.</summary>
    public bool HasFailed { get; init; }

    public static IndexSamples Make(IndexSchema index, ulong id, RecordShape? stored, ITikvSerializer serializer)
    {
        var records = new List<IndexSample>();
        foreach (var (record, isLocal) in MadeUpRecords.Make(index.Table, stored, serializer))
        {
            if (TryRun(index, record, serializer) is { } values && TryRun(index, record, serializer) == values)
                records.Add(new(Encoding.UTF8.GetString(record), ((TikvBytes)values).ToArray(), isLocal));
        }

        return new(id, index.Version, index.Table.Codec.Newest, records);
    }

    /// <summary>Returns the samples of a table by the stored names of their indexes.</summary>
    public static async Task<Dictionary<string, IndexSamples>> ReadAllAsync(
        IKeyReader reader,
        TableKeys keys,
        CancellationToken cancellation
    ) =>
        await reader
            .ScanAsync(keys.Samples.Bounds, options: null, cancellation)
            .ToDictionaryAsync(
                pair => keys.Samples.Parse(pair.Key)!.Value.Get<string>(0),
                Parse,
                cancellationToken: cancellation
            )
            .ConfigureAwait(false);

    /// <returns>Null if the index has none.</returns>
    public static async Task<IndexSamples?> ReadAsync(
        IKeyReader reader,
        TikvBytes key,
        CancellationToken cancellation
    ) =>
        await reader.GetAsync(key, cancellation).ConfigureAwait(false) is { } value
            ? Parse(new Pair(key.ToArray(), value))
            : null;

    public byte[] ToJson() => JsonSerializer.SerializeToUtf8Bytes(this, SamplesJson.Default.IndexSamples);

    /// <param name="hasLocalTimes">False if the table stores none, so that the time zone may differ.</param>
    /// <returns>Null if the function gives the same values.</returns>
    public string? FindDifference(IndexSchema index, ITikvSerializer serializer, bool hasLocalTimes)
    {
        foreach (var sample in Records.Where(sample => hasLocalTimes || !sample.IsLocal))
        {
            var stored = TupleKey.FromBytes(sample.Values);
            if (TryRun(index, Encoding.UTF8.GetBytes(sample.Record), serializer) is { } own && own != stored)
                return sample.IsLocal
                    ? "its values depend on the time zone, and this program has another one: index UTC times instead"
                    : $"a made-up record has the values {stored} there, and {own} here";
        }

        return null;
    }

    private static IndexSamples Parse(Pair pair)
    {
        try
        {
            return JsonSerializer.Deserialize(pair.Value, SamplesJson.Default.IndexSamples)
                ?? throw new JsonException("they are null");
        }
        catch (JsonException e)
        {
            var message = $"the samples of an index are damaged: delete the key {TupleKey.FromBytes(pair.Key)}";
            throw new UnreadableValueException(message, pair.Key, e);
        }
    }

    /// <returns>Null if the class, a migration or the function refuses the record, as they may.</returns>
    private static TupleKey? TryRun(IndexSchema index, byte[] record, ITikvSerializer serializer)
    {
        try
        {
            var values = index.ValuesOf(index.Table.Parse(record, serializer)).Distinct();
            var sorted = values.OrderBy(value => Convert.ToHexString(value.Span), StringComparer.Ordinal);
            return TupleKey.FromParts([.. sorted.Select(value => value.Decode())]);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return null;
        }
    }
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(IndexSamples))]
internal sealed partial class SamplesJson : JsonSerializerContext;
