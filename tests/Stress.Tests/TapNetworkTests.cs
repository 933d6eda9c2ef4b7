using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Stress.Tests;

public class TapNetworkTests
{
    [Fact, NeedsNetwork]
    public async Task Narrow_link_delivers_everything_but_no_faster_than_its_rate()
    {
        const int Bytes = 2_500_000;
        await using var network = new TapNetwork(1);
        network.SetBoth(0, 1, new TapNetwork.Way(Megabits: 20));
        using var listener = new TcpListener(IPAddress.Parse(network.AddressOf(0)), 0);
        listener.Start();
        var target = $"/dev/tcp/{network.AddressOf(0)}/{((IPEndPoint)listener.LocalEndpoint).Port}";

        var watch = Stopwatch.StartNew();
        var sending = Programs.RunAsync([
            .. network.On(1).Split(' '),
            "bash",
            "-c",
            $"head -c {Bytes} /dev/zero >{target}",
        ]);
        using var connection = await listener.AcceptTcpClientAsync();
        await connection.GetStream().ReadExactlyAsync(new byte[Bytes]);
        Assert.True(watch.Elapsed >= TimeSpan.FromSeconds(1));
        await sending;
    }
}
