using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Event;
using Grpc.Core;
using Microsoft.AspNetCore.Http;
using TiKvActors.Actors.Nodes;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using Status = Grpc.Core.Status;

namespace TiKvActors.Node.Access;

/// <summary>
/// The access control of a node: the rules in effect, the open streams that rely on them, and the audit log. All ports
/// of the node share it, and it outlives restarts of the actor system. Thread-safe.
/// </summary>
internal sealed class NodeAccessControl : IAsyncDisposable
{
    private const string NotEnforced =
        "access control is on, but the node has no TLS, so it lets every client do everything. Set tikv.tls";
    private const string Stale =
        "the node refuses all users, because PD has not confirmed their grants within tikv.access.max-staleness. "
        + "Until PD responds, use another node, or a node's certificate";

    /// <summary>How long a user's call waits for the rules at a node that has just started.</summary>
    private static readonly TimeSpan _rulesTimeout = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan _throttleDelay = TimeSpan.FromMilliseconds(50);

    private readonly Func<ActorSystem> _system;
    private readonly TimeProvider _time = TimeProvider.System;
    private readonly long _origin = TimeProvider.System.GetTimestamp();
    private readonly TaskCompletionSource _known = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _confirmed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly PolicyAge _age;
    private readonly ConcurrentDictionary<StreamAuthorization, byte> _streams = new();
    private readonly ConcurrentDictionary<string, byte> _warnings = new();
    private readonly ConcurrentDictionary<(string User, Type Request), SemaphoreSlim> _throttled = new();
    private readonly PdRateLimiter _rateLimiter = new();
    private readonly StoreAuthorizer _store;
    private readonly BackgroundFileWriter _files;
    private readonly PolicyFile? _policyFile;
    private readonly bool _hasTls;
    private volatile IndexedAccessPolicy _rules = IndexedAccessPolicy.Open;

    /// <summary>The policy that the file has.</summary>
    private volatile AccessPolicy? _saved;

    /// <summary>Reads the last policy from the disk.</summary>
    /// <param name="system">Returns the node's current actor system.</param>
    /// <param name="directory">The node's data directory; empty if it has none.</param>
    internal NodeAccessControl(Func<ActorSystem> system, string directory, bool hasTls, TimeSpan maxStaleness)
    {
        _system = system;
        _hasTls = hasTls;
        _age = new PolicyAge(maxStaleness);
        _store = new StoreAuthorizer(new StoreAuthorizerHost(system));
        _files = new BackgroundFileWriter((file, cause) => Log.FileNotWritten(file, cause));
        Audit = new AuditLog(system, directory, _files, _time);
        _policyFile = _hasTls && directory.Length > 0 ? new PolicyFile(directory) : null;
        if (_policyFile?.Read() is { } saved)
        {
            _rules = new IndexedAccessPolicy(saved);
            _saved = saved;
            _known.SetResult();
            // A time in the future means that the clock moved backwards, so the age is unknown.
            var age = _time.GetUtcNow() - _policyFile.ConfirmedAt;
            if (age >= TimeSpan.Zero)
                _age.Confirm(LeaseClockReading.Read(_time), age);
        }
    }

    internal AuditLog Audit { get; }

    /// <summary>
    /// The rules in effect. Call <see cref="WaitForRulesAsync"/> first: until the node knows a policy, they allow all.
    /// </summary>
    internal IndexedAccessPolicy Rules => _rules;

    /// <summary>Whether a certificate without usages is a user's. That is assumed until the policy is known.</summary>
    internal bool RequiresServerAuth => !_known.Task.IsCompleted || Rules.Policy.RequiresServerAuth;

    /// <summary>What is wrong with the node's access control or its audit log.</summary>
    internal IReadOnlyList<string> Warnings
    {
        get
        {
            if (Rules.Policy.IsEnabled && !_hasTls)
                return [NotEnforced, .. _files.Failures];
            if (IsStale)
                return [Stale, .. _files.Failures];
            return [.. _files.Failures];
        }
    }

    private TimeSpan Now => _time.GetElapsedTime(_origin);

    private bool IsStale => Rules.Policy.IsEnabled && _age.IsStale(LeaseClockReading.Read(_time));

    private ILoggingAdapter Log => Logging.GetLogger(_system(), "access");

    public bool IsAdmin(HttpContext http) => Rules.Allow(CallerIdentification.Of(http), AccessLevel.Admin);

    /// <summary>
    /// Returns the name of the user who has sent a request; null for a node's certificate, and without TLS.
    /// </summary>
    public static string? UserOf(HttpContext http) =>
        CallerIdentification.Of(http) is { Kind: CallerKind.User } user ? user.Name : null;

    /// <summary>Records a change that an HTTP request has asked for.</summary>
    /// <param name="action">What was to be changed, without keys or values.</param>
    /// <param name="outcome">For example "done".</param>
    public void RecordChange(HttpContext http, string action, string outcome) =>
        Audit.RecordChange(CallerIdentification.Of(http), action, request: null, outcome);

    /// <summary>Finishes the writes to the audit log.</summary>
    public ValueTask DisposeAsync() => new(_files.CloseAsync());

    /// <summary>
    /// Applies a policy, and closes the streams that it no longer allows. Only one thread may call this at a time.
    /// </summary>
    internal void Learn(AccessPolicy policy)
    {
        if (_known.Task.IsCompleted && policy.Equals(Rules.Policy))
            return;
        _rules = new IndexedAccessPolicy(policy);
        _known.TrySetResult();
        foreach (var stream in _streams.Keys)
            stream.Review();
        if (policy.Version > 0)
            Log.AccessPolicyLearned(policy.Version, policy.IsEnabled);
        if (policy.IsEnabled && !_hasTls)
            Log.AccessNotEnforced(NotEnforced);
    }

    /// <summary>Records that the policy in effect is PD's current one.</summary>
    internal void Confirm()
    {
        _age.Confirm(LeaseClockReading.Read(_time));
        _confirmed.TrySetResult();
    }

    /// <summary>Closes the streams of users if PD has not confirmed the policy for too long.</summary>
    internal void EndStreamsIfStale()
    {
        if (!IsStale)
            return;
        foreach (var stream in _streams.Keys)
            stream.EndIfOfUser(new Status(StatusCode.Unavailable, Stale));
    }

    /// <summary>
    /// Saves the policy in effect, and its age. Call it from the thread that calls <see cref="Learn"/>.
    /// </summary>
    /// <returns>The version that the node would use after a restart.</returns>
    internal async Task<ulong> SaveAsync()
    {
        var policy = Rules.Policy;
        if (
            _policyFile is not { } file
            || !_known.Task.IsCompleted
            || (!policy.IsEnabled && ReferenceEquals(policy, _saved))
        )
            return policy.Version;
        var confirmedAt = _time.GetUtcNow().UtcDateTime - _age.At(LeaseClockReading.Read(_time));
        await _files
            .AddAsync(file.Path, () =>
            {
                if (!ReferenceEquals(policy, _saved) || !File.Exists(file.Path))
                    file.Write(policy);
                _saved = policy;
                file.ConfirmedAt = confirmedAt;
            })
            .ConfigureAwait(false);
        return _saved?.Version ?? 0;
    }

    /// <inheritdoc cref="StoreAuthorizer.Sizes"/>
    internal void LearnSizes(IReadOnlyDictionary<uint, ulong> sizes) => _store.Sizes = sizes;

    /// <summary>Waits until the node knows a policy, if the caller's rights depend on it.</summary>
    /// <exception cref="RpcException">
    /// UNAVAILABLE: the node has no policy or a stale one, and PD does not respond.
    /// </exception>
    internal async ValueTask WaitForRulesAsync(Caller caller)
    {
        if (caller.Kind != CallerKind.User || (_known.Task.IsCompleted && !IsStale))
            return;
        await _confirmed.Task.WaitAsync(_rulesTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!_known.Task.IsCompleted)
            throw new RpcException(
                new Status(StatusCode.Unavailable, "the node has not learned the users' grants: PD does not respond")
            );
        if (IsStale)
            throw new RpcException(new Status(StatusCode.Unavailable, Stale));
    }

    /// <summary>Delays a request to PD while its user exceeds the rate limit of <see cref="PdRateLimiter"/>.</summary>
    internal async ValueTask ThrottleAsync(Caller caller, object request, CancellationToken cancellation)
    {
        if (_rateLimiter.TryAdmit(Rules, caller, request, Now))
            return;
        // Thousands of calls may be waiting, so only the first one polls.
        var queue = _throttled.GetOrAdd((caller.Name, request.GetType()), _ => new SemaphoreSlim(1));
        await queue.WaitAsync(cancellation).ConfigureAwait(false);
        try
        {
            while (!_rateLimiter.TryAdmit(Rules, caller, request, Now))
                await Task.Delay(_throttleDelay, cancellation).ConfigureAwait(false);
        }
        finally
        {
            queue.Release();
        }
    }

    /// <inheritdoc cref="PdRateLimiter.Settle"/>
    internal void Settle(Caller caller, object request, object response) =>
        _rateLimiter.Settle(Rules, caller, request, response, Now);

    /// <summary>Checks a permission, and records a refusal.</summary>
    /// <returns>The error for the caller; null if it may make the call.</returns>
    internal string? Authorize(IndexedAccessPolicy rules, Caller caller, Permission permission, string action)
    {
        var denial = rules.Authorize(caller, permission);
        if (denial is not null)
            Audit.RecordRefusal(caller, action, denial);
        return denial;
    }

    /// <summary>Checks a request to a region against the caller's grants and the limits of its keyspace.</summary>
    /// <returns>The response that the caller gets; null if the request goes on to the store.</returns>
    internal IRegionResponse? Screen(Caller caller, IRegionRequest request)
    {
        // The context decides how the store reads the keys, so the guard must see the one that the store will get.
        request.Context ??= new Context();
        // Metrics and the slow log omit the nodes' own requests, which never come this way.
        request.Context.Sender = RequestSender.Client;
        var arrivedAt = _time.GetTimestamp();
        var (response, denial) = _store.Check(Rules, caller, request, _time.GetElapsedTime(_origin, arrivedAt));
        if (denial is not null)
            Audit.RecordRefusal(caller, request.Descriptor.Name, denial);
        else if (response is null && KvAccessRule.IsAudited(request))
            Audit.RecordChange(caller, request.Descriptor.Name, request.ToString(), "passed to the store");
        if (response is not null)
        {
            var monitor = Tikv.Get(_system()).RequestMonitor;
            if (monitor.Begin(request, arrivedAt) is { } watched)
                monitor.End(watched, response);
        }
        return response;
    }

    /// <summary>Starts tracking a stream. The caller disposes the permit when the stream has ended.</summary>
    internal StreamAuthorization Follow(Caller caller, string method)
    {
        var permit = new StreamAuthorization(this, caller, method);
        _streams[permit] = 0;
        return permit;
    }

    internal void Forget(StreamAuthorization permit) => _streams.TryRemove(permit, out _);

    /// <summary>
    /// Warns once of a client's certificate that expires soon, or that gives a user more than the grants do.
    /// </summary>
    internal void NoteCertificate(Caller caller, X509Certificate2 certificate)
    {
        if (caller.Kind == CallerKind.Node)
        {
            if (Rules.Policy.IsEnabled && Rules.HasGrants(caller.Name) && _warnings.TryAdd(certificate.Thumbprint, 0))
                Log.UserHasNodeCertificate(caller.Name);
        }
        else if (
            CertificateExpiry.Describe(certificate, _time.GetUtcNow()) is { } expiry
            && _warnings.TryAdd(certificate.Thumbprint, 0)
        )
        {
            Log.CertificateExpires($"that of {caller} {expiry}");
        }
    }
}
