using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.RegularExpressions;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Nodes;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol.Common;
using Kind = TiKvActors.Protocol.NodeEvent.Types.Kind;

namespace TiKvActors.Node.Access;

/// <summary>
/// Records administrative changes and refusals: in the node's events, in its log, and as JSON lines in the directory
/// <c>audit</c>. Each of the two kinds has files of its own, so a flood of refusals pushes out no change. Thread-safe.
/// </summary>
/// <param name="directory">The node's data directory; empty if it has none.</param>
internal sealed partial class AuditLog(
    Func<ActorSystem> system,
    string directory,
    BackgroundFileWriter files,
    TimeProvider time
)
{
    /// <summary>
    /// Above the largest body that PD's endpoints accept, so that no padding pushes a parameter out of its record.
    /// </summary>
    private const int MaxRequestLength = 5 << 20;

    private const int MaxRefusalsPerSecond = 10;
    private const long MaxFileBytes = 8 << 20;
    private const int OlderFiles = 4;

    private static readonly JsonSerializerOptions _json = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        DefaultIgnoreCondition = System.Text.Json.Serialization.JsonIgnoreCondition.WhenWritingDefault,
    };

    /// <summary>The callers by their names. Only the CA can make more of those.</summary>
    private readonly Dictionary<string, (TokenBucket Bucket, int LeftOut)> _refused = [];
    private readonly long _origin = time.GetTimestamp();

    /// <summary>Returns the JSON line for a change, without recording it.</summary>
    public static string LineOf(Caller caller, string action, string outcome, TimeProvider time) =>
        JsonSerializer.Serialize(NewEntry(caller, action, outcome, time), _json);

    /// <summary>Returns the body of a request without the white space and the escapes that JSON doesn't need.</summary>
    public static string Compact(byte[] body)
    {
        if (body.Length == 0)
            return "";
        try
        {
            using var document = JsonDocument.Parse(body);
            return JsonSerializer.Serialize(document, _json);
        }
        // The second exception is that for a string that is not Unicode.
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return Encoding.UTF8.GetString(body).Trim();
        }
    }

    /// <param name="request">The parameters, without values of keys; null if the action says it all.</param>
    public void RecordChange(Caller caller, string action, string? request, string outcome)
    {
        if (request is not null)
            request = Shorten(UrlAfterScheme().Replace(request, url => WithoutSecrets(url.Value)));
        var text = $"{action}: requested by {caller}; {outcome}";
        Record(
            Kind.Action,
            "changes",
            NewEntry(caller, action, outcome, time) with
            {
                Request = request,
            },
            $"{text} {request}".TrimEnd()
        );
    }

    /// <summary>
    /// Records a limited number of refusals per caller and second. The next record says how many were omitted.
    /// </summary>
    public void RecordRefusal(Caller caller, string action, string denial)
    {
        int leftOut;
        lock (_refused)
        {
            (var bucket, leftOut) = _refused.TryGetValue(caller.Name, out var known)
                ? known
                : (TokenBucket.PerSecond(), 0);
            var isRecorded = bucket.TryTake(MaxRefusalsPerSecond, time.GetElapsedTime(_origin));
            _refused[caller.Name] = (bucket, isRecorded ? 0 : leftOut + 1);
            if (!isRecorded)
                return;
        }

        var entry = NewEntry(caller, action, denial, time) with { LeftOut = leftOut };
        Record(Kind.Refusal, "refusals", entry, $"{action} from {caller.Address}: {denial}");
    }

    private static Entry NewEntry(Caller caller, string action, string outcome, TimeProvider time) =>
        new(
            time.GetUtcNow().UtcDateTime,
            caller.Kind.ToString().ToLowerInvariant(),
            caller.Name,
            caller.Address?.ToString(),
            action,
            outcome
        );

    private void Record(Kind kind, string name, Entry entry, string text)
    {
        var line = JsonSerializer.Serialize(entry, _json);
        Tikv.Get(system()).Events.Record(kind, text);
        Logging.GetLogger(system(), "audit").Audited(line);
        if (directory.Length == 0)
            return;
        var file = Path.Combine(directory, "audit", $"{name}.jsonl");
        _ = files.AddAsync(file, () => Append(file, line, syncs: kind == Kind.Action), line.Length * sizeof(char));
    }

    private static void Append(string path, string line, bool syncs)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(path)!);
        if (new FileInfo(path) is { Exists: true, Length: >= MaxFileBytes })
        {
            for (var older = OlderFiles; older > 0; older--)
            {
                if (new FileInfo(older == 1 ? path : $"{path}.{older - 1}") is { Exists: true } newer)
                    newer.MoveTo($"{path}.{older}", overwrite: true);
            }
        }

        using var file = new FileStream(path, FileMode.Append, FileAccess.Write, FileShare.ReadWrite);
        file.Write(Encoding.UTF8.GetBytes(line + "\n"));
        if (syncs)
            DurableFile.Sync(file);
    }

    private static string Shorten(string request) =>
        request.Length <= MaxRequestLength
            ? request
            : $"{request[..MaxRequestLength]}… ({request.Length - MaxRequestLength} more characters)";

    /// <summary>Removes the user, the password and the parameters of a URL.</summary>
    private static string WithoutSecrets(string url)
    {
        var userEnd = url.LastIndexOf('@');
        var query = url.IndexOf('?', StringComparison.Ordinal);
        if (query >= 0 && query < userEnd)
            return "…";
        if (query >= 0)
            url = $"{url[..query]}?…";
        return userEnd < 0 ? url : $"…{url[userEnd..]}";
    }

    [GeneratedRegex(@"(?<=://)[^""\s]+")]
    private static partial Regex UrlAfterScheme();

    private sealed record Entry(
        DateTime Time,
        string Caller,
        string Name,
        string? Address,
        string Action,
        string Outcome
    )
    {
        public string? Request { get; init; }

        /// <summary>The number of this caller's refusals since the last one that was recorded.</summary>
        public int LeftOut { get; init; }
    }
}
