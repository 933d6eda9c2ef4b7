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
    private static readonly Lazy<Task<Dictionary<string, ProgramRun>>> _v2 = new(() =>
        RunAsync("v2", "txn.js", "txn.py", "calls.js", "gc.js")
    );

    private static readonly Lazy<Task<Dictionary<string, ProgramRun>>> _v1 = new(() => RunAsync("v1", "txnv1.js"));

    public static TheoryData<string> Cases => ProgramRun.CasesOf("txn.js");

    public static TheoryData<string> CallCases => ProgramRun.CasesOf("calls.js");

    public static TheoryData<string> GcCases => ProgramRun.CasesOf("gc.js");

    public static TheoryData<string> PythonCases => ProgramRun.CasesOf("txn.py");

    public static TheoryData<string> V1Cases => ProgramRun.CasesOf("txnv1.js");

    [NodeTheory]
    [MemberData(nameof(Cases))]
    public async Task Node_js_client_can_run_transactions(string sees) =>
        (await _v2.Value)["txn.js"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(CallCases))]
    public async Task Transactional_calls_return_what_clients_rely_on(string sees) =>
        (await _v2.Value)["calls.js"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(GcCases))]
    public async Task GC_safe_points_have_the_effect_that_clients_expect(string sees) =>
        (await _v2.Value)["gc.js"].AssertPassed(sees);

    [PythonTheory]
    [MemberData(nameof(PythonCases))]
    public async Task Python_client_can_run_transactions(string sees) => (await _v2.Value)["txn.py"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(V1Cases))]
    public async Task Node_js_client_can_run_transactions_without_keyspaces(string sees) =>
        (await _v1.Value)["txnv1.js"].AssertPassed(sees);

    /// <summary>Runs the programs whose interpreter is installed, one after the other on one playground.</summary>
    private static async Task<Dictionary<string, ProgramRun>> RunAsync(string api, params string[] programs)
    {
        var offset = Ports.FreeOffset();
        // Some cases make other calls while a lock request waits. That wait must last until they end it, not for the
        // default of a second.
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral --api {api} {PlaygroundProcess.NoSchedulers} --set tikv.region.max-lock-wait=20s",
            offset
        );
        var (pds, stores, _) = Ports.At(offset);
        var runs = new Dictionary<string, ProgramRun>();
        foreach (var program in programs.Where(ProgramRun.IsPossible))
            runs.Add(
                program,
                await ProgramRun.OfAsync(
                    program,
                    new
                    {
                        pds,
                        stores,
                        files = Files(),
                    }
                )
            );
        Assert.Equal(0, await playground.TerminateAsync());
        return runs;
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
