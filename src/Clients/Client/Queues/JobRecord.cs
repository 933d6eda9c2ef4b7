using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>A job as it is stored. All times are those of <see cref="QueueClock"/>.</summary>
/// <param name="Due">When it may start; for a dead letter, when it failed.</param>
/// <param name="Value">The application's object, as the client's serializer has written it.</param>
internal sealed record JobRecord(
    string Id,
    DateTimeOffset Due,
    [property: JsonConverter(typeof(JobRecord.ValueConverter))] byte[] Value
)
{
    /// <summary>The <see cref="Error"/> of a job whose worker has stopped renewing it.</summary>
    public const string LeaseEnded = "the lease has ended: the worker has died, or has lost its connection";

    /// <summary>Stores the same JSON in every program, so that tools can read it.</summary>
    public static ITikvSerializer Serializer { get; } = new RecordSerializer();

    public JobState State { get; init; }

    /// <summary>Null for a generated id, which is unique itself.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>Counted when they begin, because one may end with its process.</summary>
    public int Attempts { get; init; }

    /// <summary>The start timestamp of the transaction that has claimed the job; 0 unless it is running.</summary>
    public ulong Claim { get; init; }

    /// <summary>
    /// No worker takes the job before this time: the end of its claim's first lease, or of a hold that it waits for.
    /// Null if only its due time counts.
    /// </summary>
    [JsonPropertyName("leaseEnd")]
    public DateTimeOffset? HeldUntil { get; init; }

    /// <summary>The last failure; null if none.</summary>
    public string? Error { get; init; }

    /// <summary>The span that has enqueued the job, in the W3C's format; null if none.</summary>
    public string? TraceParent { get; init; }

    /// <summary>The job that was enqueued under this id while this one ran; null if none.</summary>
    public JobRecord? Next { get; init; }

    /// <summary>True if a job that is being enqueued, or is a <see cref="Next"/>, replaces one that waits.</summary>
    public bool Replaces { get; init; }

    /// <summary>The id that a dead letter has left to a later job; otherwise null.</summary>
    public string? Origin { get; init; }

    /// <inheritdoc cref="JobOptions.Sequence"/>
    public string? Sequence { get; init; }

    /// <summary>
    /// Its place in the sequence, which is a timestamp. 0 once it has started, so that it stays first.
    /// </summary>
    public ulong Order { get; init; }

    /// <inheritdoc cref="JobOptions.Interval"/>
    public TimeSpan Interval { get; init; }

    /// <summary>The name of the recurring job of which this is an occurrence; null if none.</summary>
    public string? Series { get; init; }

    /// <summary>When a running job has started; otherwise when it may start, or has failed.</summary>
    internal DateTimeOffset Time => State == JobState.Running ? TimestampLayout.TimeOf(Claim) : HeldUntil ?? Due;

    /// <summary>The first line of the <see cref="Error"/>, which has an exception's type and message.</summary>
    internal string ErrorSummary => (Error ?? "").Split('\n', 2)[0].TrimEnd();

    /// <summary>True if it may kill its workers: it has failed twice, the last time with its process.</summary>
    internal bool IsSuspect => Error == LeaseEnded && Attempts - (State == JobState.Running ? 1 : 0) >= 2;

    /// <summary>The keys that the job holds while it runs.</summary>
    internal List<JobKey> Keys => [JobKey.OfId(Id), .. OwnPlaces.Select(place => place.Key)];

    /// <summary>The <see cref="Keys"/> that an earlier job may hold. None has had a generated id.</summary>
    internal IReadOnlyList<JobKey> ContestedKeys =>
        IdempotencyKey is null ? Array.ConvertAll(OwnPlaces, place => place.Key) : Keys;

    /// <summary>Null if it has no sequence, or is a dead letter.</summary>
    internal JobPlace? SequencePlace =>
        Sequence is null || State == JobState.Dead ? null : new(JobKey.OfSequence(Sequence), Order);

    /// <summary>The places of the record. The next job joins its series only when it has the id.</summary>
    internal JobPlace[] Places => Next?.SequencePlace is { } next ? [.. OwnPlaces, next] : OwnPlaces;

    /// <summary>A series has the order of due times, so a snooze or a retry holds up no later occurrence.</summary>
    private JobPlace[] OwnPlaces =>
        SequencePlace is { } place ? [place]
        : Series is null || State == JobState.Dead ? []
        : [new(JobKey.OfSeries(Series), State == JobState.Running ? 0 : (ulong)Due.UtcTicks)];

    /// <summary>Returns its <see cref="Time"/> on the wall clock, in Unix milliseconds.</summary>
    public long TimeOn(Timeline? timeline) =>
        (timeline ?? new()).TimeOf(Timeline.FirstTimestampOf(Time.ToUnixTimeMilliseconds()));

    /// <summary>Embeds a JSON object as it is, and any other value in Base64.</summary>
    internal sealed class ValueConverter : JsonConverter<byte[]>
    {
        public override byte[] Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options)
        {
            if (reader.TokenType == JsonTokenType.String)
                return reader.GetBytesFromBase64();
            using var document = JsonDocument.ParseValue(ref reader);
            return JsonMarshal.GetRawUtf8Value(document.RootElement).ToArray();
        }

        public override void Write(Utf8JsonWriter writer, byte[] value, JsonSerializerOptions options)
        {
            if (value is [(byte)'{', .., (byte)'}'] && StoredRecords.TryParse(value) is not null)
                writer.WriteRawValue(value, skipInputValidation: true);
            else
                writer.WriteBase64StringValue(value);
        }
    }

    private sealed class RecordSerializer : ITikvSerializer
    {
        public byte[] Serialize<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, typeof(T), JobJson.Default);

        public T? Deserialize<T>(ReadOnlySpan<byte> bytes) =>
            (T?)JsonSerializer.Deserialize(bytes, typeof(T), JobJson.Default);
    }
}

/// <summary>Its depth exceeds that of any value which <see cref="StoredRecords.TryParse"/> accepts.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    UseStringEnumConverter = true,
    MaxDepth = 1024
)]
[JsonSerializable(typeof(JobRecord))]
[JsonSerializable(typeof(ScheduleState))]
internal sealed partial class JobJson : JsonSerializerContext;
