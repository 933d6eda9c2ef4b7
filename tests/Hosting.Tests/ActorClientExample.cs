using Akka.Actor;
using TiKvActors.ActorProtocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Hosting.Tests;

/// <summary>
/// Raw requests by messages, as docs/coding/actor-messages.md shows them.
/// </summary>
internal static class ActorClientExample
{
    public static async Task RunAsync(ActorSystem system, string node, TextWriter console)
    {
        // begin
        var kv = TikvActorProtocol.Get(system).Raw(node);
        var raw = new RawRequests();
        var timeout = TimeSpan.FromSeconds(20);

        var put = await kv.Ask<RawPutResponse>(raw.Put("fruit:pear", "green"), timeout);
        if (put.RegionError is not null || put.Error.Length > 0)
            throw new IOException(put.RegionError?.Message ?? put.Error);

        var scan = await kv.Ask<RawScanResponse>(raw.ScanPrefix("fruit:"), timeout);
        foreach (var pair in scan.Kvs)
            console.WriteLine($"{raw.KeyOf(pair).ToStringUtf8()} = {pair.Value.ToStringUtf8()}");
        // end
    }
}
