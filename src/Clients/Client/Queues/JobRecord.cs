using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>The numbers are stored.</summary>
internal enum JobState
{
    Waiting = 0,
    Running = 1,
    Dead = 2,
}

/// <summary>A job as it is stored, and its transitions. All times are those of <see cref="QueueClock"/>.</summary>
/// <param name="Due">When it may start; for a dead letter, when it failed.</param>
/// <param name="Value">The application's object, as the client's serializer has written it.</param>
internal sealed record JobRecord(
    string Id,
    DateTimeOffset Due,
    [property: JsonConverter(typeof(JobRecord.ValueConverter))] byte[] Value
)
{
    private const int MaxErrorLength = 4000;

    /// <summary>Stores the same JSON in every program, so that tools can read it.</summary>
    public static ITikvSerializer Serializer { get; } = new RecordSerializer();

    public JobState State { get; init; }

    /// <summary>Null for a generated id, which is unique itself.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>Counted when they begin, because one may end with its process.</summary>
    public int Attempts { get; init; }

    /// <summary>The start timestamp of the transaction that has claimed the job; 0 unless it is running.</summary>
    public ulong Claim { get; init; }

    /// <summary>Null unless the job is running.</summary>
    public DateTimeOffset? LeaseEnd { get; init; }

    /// <summary>The last failure; null if none.</summary>
    public string? Error { get; init; }

    /// <summary>The span that has enqueued the job, in the W3C's format; null if none.</summary>
    public string? TraceParent { get; init; }

    public JobRecord Start(ulong claim, DateTimeOffset leaseEnd) =>
        this with
        {
            State = JobState.Running,
            Attempts = Attempts + 1,
            Claim = claim,
            LeaseEnd = leaseEnd,
        };

    /// <summary>Undoes <see cref="Start"/>. The job keeps its place.</summary>
    public JobRecord HandBack() => Enter(JobState.Waiting, Due) with { Attempts = Attempts - 1 };

    /// <summary>A running job may do its work once more, so it gets a new idempotency key.</summary>
    public JobRecord Reschedule(DateTimeOffset due) =>
        Enter(JobState.Waiting, due) with
        {
            Attempts = 0,
            Error = null,
            IdempotencyKey = State == JobState.Running ? $"{Id}@{Claim}" : IdempotencyKey,
        };

    /// <param name="random">From 0 to 1.</param>
    public JobRecord Fail(string error, DateTimeOffset now, TikvWorkerOptions options, double random)
    {
        var next =
            Attempts < options.MaxAttempts
                ? Enter(JobState.Waiting, now + options.DelayAfter(Attempts, random))
                : Enter(JobState.Dead, now);
        return next with { Error = error[..Math.Min(error.Length, MaxErrorLength)] };
    }

    private JobRecord Enter(JobState state, DateTimeOffset due) =>
        this with
        {
            State = state,
            Due = due,
            Claim = 0,
            LeaseEnd = null,
        };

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
internal sealed partial class JobJson : JsonSerializerContext;
