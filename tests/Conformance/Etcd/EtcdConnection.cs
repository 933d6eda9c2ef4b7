using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Mvccpb;

namespace TiKvActors.Conformance.Etcd;

/// <summary>
/// Calls a server of etcd's API, and removes from the responses what may differ between two correct servers.
/// </summary>
internal sealed class EtcdConnection : IDisposable
{
    private readonly GrpcChannel _channel;
    private readonly KV.KVClient _kv;
    private readonly Lease.LeaseClient _leases;
    private readonly AsyncDuplexStreamingCall<WatchRequest, WatchResponse> _watch;

    public EtcdConnection(string address)
    {
        _channel = GrpcChannel.ForAddress($"http://{address}");
        _kv = new(_channel);
        _leases = new(_channel);
        _watch = new Watch.WatchClient(_channel).Watch();
    }

    /// <summary>The revision of the last response.</summary>
    public long Revision { get; private set; } = 1;

    /// <summary>The events that have been read, with the ids of their watches.</summary>
    public List<(long WatchId, Event Event)> Events { get; } = [];

    /// <returns>The response or the error.</returns>
    public async Task<string> AskAsync(EtcdRequest request)
    {
        try
        {
            var response = await CallAsync(request);
            var field = response.Descriptor.FindFieldByName("header").Accessor;
            Revision = ((ResponseHeader)field.GetValue(response)).Revision;
            field.Clear(response);
            return $"revision {Revision}: "
                + response switch
                {
                    LeaseLeasesResponse all => string.Join(' ', all.Leases.Select(lease => lease.ID).Order()),
                    LeaseTimeToLiveResponse lease => $"{lease.ID} {Math.Sign(lease.TTL)} {lease.GrantedTTL} "
                        + $"{string.Concat(lease.Keys.Select(k => k.ToBase64()).Order())}",
                    _ => response.ToString(),
                };
        }
        catch (RpcException e)
        {
            return $"{e.StatusCode}: {e.Status.Detail}";
        }
    }

    /// <summary>Sends a request on the stream of watches, and reads up to the first response without events.</summary>
    public async Task<(long Id, bool Created, bool Canceled, long Revision)> AskAsync(WatchRequest request)
    {
        await _watch.RequestStream.WriteAsync(request);
        while (true)
        {
            if (await ReadAsync() is { Events.Count: 0 } response)
                return (response.WatchId, response.Created, response.Canceled, response.Header.Revision);
        }
    }

    public async Task<WatchResponse> ReadAsync()
    {
        Assert.True(await _watch.ResponseStream.MoveNext().WaitAsync(TimeSpan.FromMinutes(1)));
        var response = _watch.ResponseStream.Current;
        Events.AddRange(response.Events.Select(e => (response.WatchId, e)));
        return response;
    }

    public void Dispose() => _channel.Dispose();

    private async Task<IMessage> CallAsync(EtcdRequest request) =>
        request switch
        {
            { Operation.RequestRange: { } range } => await _kv.RangeAsync(range),
            { Operation.RequestPut: { } put } => await _kv.PutAsync(put),
            { Operation.RequestDeleteRange: { } delete } => await _kv.DeleteRangeAsync(delete),
            { Operation.RequestTxn: { } txn } => await _kv.TxnAsync(txn),
            { Compact: { } compact } => await _kv.CompactAsync(compact),
            { Grant: { } grant } => await _leases.LeaseGrantAsync(grant),
            { Revoke: { } revoke } => await _leases.LeaseRevokeAsync(revoke),
            { TimeToLive: { } query } => await _leases.LeaseTimeToLiveAsync(query),
            { Leases: { } list } => await _leases.LeaseLeasesAsync(list),
            _ => await RenewAsync(request.KeepAlive),
        };

    private async Task<IMessage> RenewAsync(LeaseKeepAliveRequest request)
    {
        using var call = _leases.LeaseKeepAlive();
        await call.RequestStream.WriteAsync(request);
        await call.RequestStream.CompleteAsync();
        return await call.ResponseStream.ReadAllAsync().SingleAsync();
    }
}
