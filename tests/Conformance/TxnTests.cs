using Google.Protobuf.Reflection;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests clients of transactions on a playground of API mode v2 (the cases are in node/txn.js, calls.js and gc.js, and
/// in python/txn.py), and on one of API mode v1 (node/txnv1.js).
/// </summary>
public sealed class TxnTests
{
    [Fact]
    public Task Node_js_client_can_run_transactions_and_set_GC_safe_points() =>
        RunAsync("v2", "txn.js", "calls.js", "gc.js");

    [Fact]
    [Trait("Tier", "Full")]
    public Task Node_js_client_can_run_transactions_without_keyspaces() => RunAsync("v1", "txnv1.js");

    [Fact]
    [Trait("Tier", "Full")]
    public Task Python_client_can_run_transactions() => RunAsync("v2", "txn.py");

    /// <summary>Runs the programs sequentially on one playground.</summary>
    private static async Task RunAsync(string api, params string[] programs)
    {
        var offset = Ports.FreeOffset();
        // Some cases make other calls while a lock request waits. That wait must last until they end it, not for the
        // default of a second.
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api {api} {PlaygroundProcess.NoSchedulers} --set tikv.region.max-lock-wait=20s",
            offset
        );
        var (pds, stores, _) = Ports.At(offset);
        var settings = new
        {
            pds,
            stores,
            files = Files(),
        };
        foreach (var program in programs)
            await ForeignClient.AssertPassesAsync(program, settings);
        Assert.Equal(0, await playground.TerminateAsync());
    }

    /// <summary>
    /// Returns the descriptors of the .proto files, each after the files that it imports, for clients that load
    /// descriptors instead of .proto files.
    /// </summary>
    private static List<string> Files()
    {
        var files = new List<FileDescriptor>();
        Add(PdpbReflection.Descriptor);
        Add(TikvpbReflection.Descriptor);
        return [.. files.Select(f => Convert.ToBase64String(f.SerializedData.Span))];

        void Add(FileDescriptor file)
        {
            if (files.Contains(file))
                return;
            foreach (var needed in file.Dependencies)
                Add(needed);
            files.Add(file);
        }
    }
}
