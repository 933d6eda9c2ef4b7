using System.Globalization;
using Akka.Configuration;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Hosting.Tests.Sessions;

/// <summary>
/// Tests sessions whose owner is alive but idle. The owner runs on a member of the cluster, so the session would also
/// end if the owner stopped.
/// </summary>
[Trait("Tier", "Full")]
public sealed class SessionIdleTests
{
    [Fact]
    public async Task Idle_session_loses_its_transaction()
    {
        using var data = new TemporaryDirectory();
        var port = 2551 + Ports.FreeOffset();
        await using var host = await TikvNode.StartAsync(
            new NodeOptions
            {
                DataDirectory = data.Path,
                Port = port,
                ClientPortOffset = port - 2551,
                Config = ConfigurationFactory.ParseString("tikv.txn { idle-timeout = 2s, owner-lease = 1h }"),
            }.ToConfig()
        );
        var endpoint = string.Create(CultureInfo.InvariantCulture, $"127.0.0.1:{port}");
        await host.Ports!.Serving;
        await using var tikv = await TikvClient.ConnectAsync(host.Ports.PdAddress);
        var client = tikv.Transactions;
        var owner = new SessionOwner(host.System, endpoint);
        await owner.BeginAsync(new TxnBeginRequest { Pessimistic = true });
        var key = ByteString.CopyFromUtf8("idle");
        await owner.DoAsync<TxnPutResponse>(
            new TxnPutRequest
            {
                Values =
                {
                    new TxnValue { Key = key, Value = key },
                },
            }
        );
        // The session keeps its locks alive, so this waits until the session has ended.
        await client.RunAsync(next => next.LockAsync(key.Memory), new TransactionOptions { Pessimistic = true });
        Assert.Equal(Kind.Aborted, (await owner.AskAsync<TxnKeepAliveResponse>(new TxnKeepAliveRequest())).Error.Kind);
    }
}
