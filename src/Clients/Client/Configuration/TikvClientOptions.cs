using System.Globalization;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Configuration;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

/// <summary>
/// The settings of a <see cref="TikvClient"/>. Most applications only set the endpoints, and perhaps a timeout, TLS or
/// a keyspace. A client copies them when it is created, so later changes have no effect. Not thread-safe.
/// </summary>
public sealed record TikvClientOptions : IBindableOptions
{
    /// <summary>The limit of all times. .NET's timers can't wait much longer.</summary>
    private const int MaxDays = 24;

    /// <summary>
    /// The addresses of PD, as <c>HOST:PORT[,…]</c>. It is enough if one of them answers. The default port is 2379. A
    /// client that sends actor messages has the nodes' actor ports instead, by default 2551.
    /// </summary>
    public string Endpoints { get; set; } = "";

    /// <summary>The TLS settings of all connections. Null: the client does not use TLS.</summary>
    public TikvTlsOptions? Tls { get; set; }

    /// <summary>
    /// The API mode of the cluster. Null: the client asks the cluster when it connects. TiKV itself cannot tell, so the
    /// client then assumes <see cref="TikvApiVersion.V1"/>.
    /// </summary>
    public TikvApiVersion? ApiVersion { get; set; }

    /// <summary>
    /// The keyspace whose keys the client uses: its name, or its id in digits. Null: the keyspace DEFAULT. Only
    /// clusters of API mode v2 have keyspaces. It must exist and be enabled when the client connects.
    /// <c>.none</c> selects what TiKV's clients use without a keyspace: the transactional keys outside all keyspaces,
    /// and the raw keys of DEFAULT.
    /// </summary>
    public string? Keyspace { get; set; }

    /// <summary>
    /// The site in which the client runs: the label zone of the stores near it. Follower reads and stale reads go to a
    /// replica in this site, even a learner, or else to the site that answers fastest. Null: they go to any voter.
    /// </summary>
    public string? Site { get; set; }

    /// <summary>The isolation level of transactions whose <see cref="TransactionOptions"/> name none.</summary>
    public TransactionIsolation Isolation { get; set; } = TransactionIsolation.Serializable;

    /// <summary>Converts the values of the calls that take or return objects. The default writes JSON.</summary>
    public ITikvSerializer Serializer { get; set; } = JsonTikvSerializer.Default;

    /// <summary>
    /// Creates the client's logger, of the category <see cref="TikvClient.TelemetryName"/>. Null: the client logs
    /// nothing, unless it was added to a service collection. Messages of the level Debug may contain keys, but never
    /// values.
    /// </summary>
    public ILoggerFactory? LoggerFactory { get; set; }

    /// <summary>
    /// Translates the address of a node into the address to connect to, both as HOST:PORT. This is for clients that
    /// reach the cluster through forwarded ports. Null: the client uses the addresses that PD returns. May be called on
    /// any thread.
    /// </summary>
    public Func<string, string>? TranslateAddress { get; set; }

    /// <summary>
    /// How long the client tries to connect. The default is longer than PD takes to start on another node. If no
    /// endpoint accepts connections, the client gives up sooner. The next call then retries.
    /// </summary>
    public TimeSpan ConnectTimeout { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>
    /// The timeout of a call, including all its attempts and pauses. In a scan, it applies to each page.
    /// </summary>
    public TimeSpan CallTimeout { get; set; } = TimeSpan.FromSeconds(20);

    /// <summary>
    /// The timeout of the first attempt of a get, put, delete or batch. The client then tries another replica, and
    /// doubles the timeout each time that it returns to the same one. Queueing on the stream to a busy store does not
    /// count. A large request gets 2 s more for each MiB.
    /// </summary>
    public TimeSpan AttemptTimeout { get; set; } = TimeSpan.FromSeconds(3);

    /// <summary>
    /// The timeout of one attempt of a call whose work grows with the data: a page of a scan, a range delete, a
    /// checksum or a split. Also that of a raw write, which cannot be retried.
    /// </summary>
    public TimeSpan SlowAttemptTimeout { get; set; } = TimeSpan.FromSeconds(15);

    /// <summary>
    /// How long the client waits for an unresponsive store, or for a connection to open. This detects paused processes
    /// and network failures early, even during calls that may take long.
    /// </summary>
    public TimeSpan SilenceTimeout { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>The timeout of one request to a PD endpoint. The client then tries the next endpoint.</summary>
    public TimeSpan PdAttemptTimeout { get; set; } = TimeSpan.FromSeconds(2);

    /// <summary>
    /// The timeout of one request about PD's members to a node. It is longer than the meta group's limit of 10 s, so
    /// that a node can still report why the members do not respond.
    /// </summary>
    public TimeSpan MembersAttemptTimeout { get; set; } = TimeSpan.FromSeconds(12);

    /// <summary>
    /// The maximum number of requests in one message to a store, and of keys in one request of a batch call.
    /// </summary>
    public int MaxBatchRequests { get; set; } = 128;

    /// <summary>
    /// The maximum size in bytes of the requests in one message to a store, and of one request of a batch call. A
    /// larger request is sent in its own message.
    /// </summary>
    public int MaxBatchBytes { get; set; } = 1 << 20;

    /// <summary>
    /// The maximum number of requests that one batch call has in progress concurrently. Each request goes to one
    /// region.
    /// </summary>
    public int MaxParallelShares { get; set; } = 16;

    /// <summary>
    /// The maximum number of requests to one store that are queued or unanswered. Further requests wait and retry, as
    /// if the store were busy.
    /// </summary>
    public int MaxPendingRequests { get; set; } = 65_536;

    /// <summary>The maximum number of pairs in one page of a scan.</summary>
    public int ScanPagePairs { get; set; } = 4096;

    /// <summary>
    /// The intended size of a scan's pages in bytes. The client derives the number of pairs in the next page from the
    /// sizes that it has seen so far. A page of transactional keys exceeds it by about 8 MiB at most, except from TiKV.
    /// </summary>
    public int ScanPageBytes { get; set; } = 4 << 20;

    /// <summary>The number of regions that the client loads into its cache with one request to PD.</summary>
    public int RegionsPerLoad { get; set; } = 64;

    /// <summary>
    /// How long a transaction's locks last without a heartbeat from its client. Other clients may then roll the
    /// transaction back. The client of a pessimistic or large transaction sends two heartbeats within this time.
    /// Keep it well below <see cref="CallTimeout"/>, so that calls outlast the locks of a client that has died.
    /// </summary>
    public TimeSpan LockTtl { get; set; } = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Like <see cref="LockTtl"/>, but for small optimistic transactions while they commit. The client sends no
    /// heartbeats for them.
    /// </summary>
    public TimeSpan ShortLockTtl { get; set; } = TimeSpan.FromSeconds(3);

    /// <summary>How long the client sends heartbeats for a transaction. Afterwards, its locks expire.</summary>
    public TimeSpan MaxTransactionTime { get; set; } = TimeSpan.FromHours(1);

    /// <summary>
    /// The age at which the client registers a transaction, scan or snapshot with PD, so that GC keeps the versions
    /// that it reads. If the client dies, the registration expires after three times this period. Must be well below
    /// the cluster's <c>tikv.gc.life-time</c>.
    /// </summary>
    public TimeSpan RegisterAfter { get; set; } = TimeSpan.FromMinutes(1);

    /// <summary>How long a snapshot that is not disposed of stays registered with PD after its last read.</summary>
    public TimeSpan MaxSnapshotIdleTime { get; set; } = TimeSpan.FromMinutes(10);

    /// <summary>The maximum number of keys that one transaction may write or lock.</summary>
    public int MaxTransactionKeys { get; set; } = 300_000;

    /// <summary>
    /// The maximum size of a transaction's writes, in bytes of keys and values. A write that exceeds it is refused.
    /// It also limits the memory in which a pessimistic or serializable transaction records the keys that it has read.
    /// That memory never exceeds 32 MiB.
    /// </summary>
    public long MaxTransactionBytes { get; set; } = 100 << 20;

    /// <summary>
    /// The clock of timeouts, pauses and renewals, for tests. It doesn't decide when a job is due or a record expires.
    /// </summary>
    public TimeProvider TimeProvider { get; set; } = TimeProvider.System;

    /// <summary>
    /// The source of random numbers, for example for the length of pauses between attempts. The client locks this
    /// object while it uses it.
    /// </summary>
    public Random Random { get; set; } = Random.Shared;

    /// <summary>
    /// Returns the Unix socket of a private node, to which the client connects for every address; null for TCP.
    /// </summary>
    internal Func<string?>? FindSocket { get; init; }

    /// <summary>Creates the <see cref="Carrier"/> of a client that sends actor messages; null for gRPC.</summary>
    internal Func<TikvClientOptions, ICallCarrier>? CreateCarrier { get; set; }

    /// <summary>Null for gRPC. A client that is created from another one's options borrows its carrier.</summary>
    internal ICallCarrier? Carrier { get; init; }

    /// <summary>The services of the application that has registered the client; null if none.</summary>
    internal IServiceProvider? Services { get; init; }

    /// <summary>
    /// The clock by which a tested application's jobs are due and its records expire; null for the cluster's.
    /// It is internal, because a clock that is ahead would delete a real cluster's records.
    /// </summary>
    internal TimeProvider? TestClock { get; init; }

    /// <summary>The fewest shards over which a counter is spread. Tests raise it to control the choice.</summary>
    internal int MinCounterShards { get; init; } = 1;

    /// <summary>The id in <see cref="Keyspace"/>; null if that is a name.</summary>
    internal KeyspaceId? KeyspaceId =>
        Keyspace switch
        {
            null or KeyspaceKeys.NoKeyspace => Protocol.Keys.KeyspaceId.Default,
            "" => throw new InvalidRequestException("Keyspace is empty: give a name or an id, or leave it out"),
            _ when uint.TryParse(Keyspace, NumberStyles.None, CultureInfo.InvariantCulture, out var id)
                    && id <= Protocol.Keys.KeyspaceId.MaxValue => new(id),
            _ => null,
        };

    /// <summary>
    /// Reads a connection string: endpoints and options, separated by commas, such as
    /// <c>pd1:2379,pd2:2379,keyspace=shop,callTimeout=5s,tls.caFile=ca.pem</c>. The options are the properties
    /// of this class, in any case. A time is <c>500ms</c>, <c>5s</c>, <c>2m</c>, <c>1h</c> or <c>00:00:05</c>.
    /// <c>tls=true</c> turns TLS on, and so does each option of <see cref="TikvTlsOptions"/>.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// An option is unknown or given twice, or a value is malformed or out of range.
    /// </exception>
    public static TikvClientOptions Parse(string connectionString) =>
        new TikvClientOptions().Apply(connectionString).Validated();

    /// <exception cref="InvalidRequestException">An endpoint is malformed, or there is none.</exception>
    internal IReadOnlyList<Endpoint> ParseEndpoints() =>
        Endpoint.ParseList(
            Endpoints,
            (Carrier, CreateCarrier) is (null, null) ? Endpoint.DefaultPort : Endpoint.ActorPort
        );

    /// <summary>Limits a wait for a due time or an expiry, because a <see cref="TestClock"/> can jump there.</summary>
    internal TimeSpan LimitWait(TimeSpan wait) =>
        TestClock is null ? wait : Durations.Min(wait, TimeSpan.FromMilliseconds(100));

    /// <returns>This object.</returns>
    internal TikvClientOptions Apply(string connectionString)
    {
        ArgumentNullException.ThrowIfNull(connectionString);
        var parts = connectionString
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
            .Select(part => part.Split('=', 2, StringSplitOptions.TrimEntries))
            .ToLookup(part => part.Length == 2);
        if (
            parts
                .SelectMany(group => group)
                .Any(part => part[0].Contains(';') || (part is [_, var value] && HasSemicolonOption(value)))
        )
            throw new InvalidRequestException(
                "the parts of a connection string are separated by commas, not by semicolons"
            );
        // A lone "tls" would be taken for a host name, and the client would not use TLS.
        if (parts[false].FirstOrDefault(part => part[0].ToUpperInvariant() is "TLS" or "SSL") is [var flag])
            throw new InvalidRequestException($"\"{flag}\" is not an endpoint: write tls=true");
        var settings = parts[true].Select(part => new OptionValue(part[0].Split('.'), part[1]));
        if (parts[false].Any())
            settings = settings.Append(
                new OptionValue([nameof(Endpoints)], string.Join(',', parts[false].Select(part => part[0])))
            );
        StrictOptionsBinder.Bind(this, settings, prefix: "");
        return this;

        static bool HasSemicolonOption(string value) => value.Contains(';') && value.Contains('=');
    }

    internal TikvClientOptions Copy() => this with { Tls = Tls is null ? null : Tls with { } };

    /// <exception cref="InvalidRequestException">
    /// A value is malformed or out of its range; the message names it.
    /// </exception>
    internal TikvClientOptions Validated()
    {
        CheckTime(ConnectTimeout);
        CheckTime(CallTimeout);
        CheckTime(AttemptTimeout);
        CheckTime(SlowAttemptTimeout);
        CheckTime(SilenceTimeout);
        CheckTime(PdAttemptTimeout);
        CheckTime(MembersAttemptTimeout);
        CheckTime(LockTtl);
        CheckTime(ShortLockTtl);
        CheckTime(MaxTransactionTime);
        CheckTime(RegisterAfter);
        CheckTime(MaxSnapshotIdleTime);
        CheckPositive(MaxBatchRequests);
        CheckPositive(MaxBatchBytes);
        CheckPositive(MaxParallelShares);
        CheckPositive(MaxPendingRequests);
        CheckPositive(ScanPagePairs);
        CheckPositive(ScanPageBytes);
        CheckPositive(RegionsPerLoad);
        CheckPositive(MaxTransactionKeys);
        CheckPositive(MaxTransactionBytes);
        if (!Enum.IsDefined(Isolation))
            throw new InvalidRequestException($"Isolation = {Isolation} is not allowed: use Snapshot or Serializable");
        if (CreateCarrier is not null && TranslateAddress is not null)
            throw new InvalidRequestException(
                "TranslateAddress doesn't work with actor messages: a node accepts only those for its own address"
            );
        ParseEndpoints();
        _ = KeyspaceId;
        return this;
    }

    private static void CheckTime(TimeSpan time, [CallerArgumentExpression(nameof(time))] string name = "")
    {
        if (time <= TimeSpan.Zero || time > TimeSpan.FromDays(MaxDays))
            throw new InvalidRequestException(
                $"{name} = {time} is not allowed, it must be positive and at most {MaxDays} days"
            );
    }

    private static void CheckPositive(long number, [CallerArgumentExpression(nameof(number))] string name = "")
    {
        if (number <= 0)
            throw new InvalidRequestException($"{name} = {number} is not allowed, it must be positive");
    }
}
