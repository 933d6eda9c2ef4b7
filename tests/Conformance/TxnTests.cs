using Google.Protobuf.Reflection;
using TiKvActors.Host.Tests;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Conformance;

/// <summary>
/// Tests clients of transactions on a playground of API mode v2 (the cases are in node/txn.js, calls.js and gc.js, and in python/txn.py), and on one of API
/// mode v1 (node/txnv1.js).
/// </summary>
public sealed class TxnTests(TxnTests.Runs runs) : IClassFixture<TxnTests.Runs>
{
    public static TheoryData<string> Cases => ProgramRun.CasesOf("txn.js");

    public static TheoryData<string> CallCases => ProgramRun.CasesOf("calls.js");

    public static TheoryData<string> GcCases => ProgramRun.CasesOf("gc.js");

    public static TheoryData<string> PythonCases => ProgramRun.CasesOf("txn.py");

    public static TheoryData<string> V1Cases => ProgramRun.CasesOf("txnv1.js");

    [NodeTheory]
    [MemberData(nameof(Cases))]
    public void Node_js_client_can_run_transactions(string sees) => runs.Of["txn.js"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(CallCases))]
    public void Transactional_calls_return_what_clients_rely_on(string sees) => runs.Of["calls.js"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(GcCases))]
    public void GC_safe_points_have_the_effect_that_clients_expect(string sees) => runs.Of["gc.js"].AssertPassed(sees);

    [PythonTheory]
    [MemberData(nameof(PythonCases))]
    public void Python_client_can_run_transactions(string sees) => runs.Of["txn.py"].AssertPassed(sees);

    [NodeTheory]
    [MemberData(nameof(V1Cases))]
    public void Node_js_client_can_run_transactions_without_keyspaces(string sees) => runs.Of["txnv1.js"].AssertPassed(sees);

    public sealed class Runs : IAsyncLifetime
    {
        internal Dictionary<string, ProgramRun> Of { get; } = [];

        public async Task InitializeAsync()
        {
            await RunAsync("v2", "txn.js", "txn.py", "calls.js", "gc.js");
            await RunAsync("v1", "txnv1.js");
        }

        private async Task RunAsync(string api, params string[] programs)
        {
            var possible = programs.Where(ProgramRun.IsPossible).ToList();
            if (possible.Count == 0)
                return;
            var offset = PlaygroundProcess.FreePortOffset();
            // Some cases make other calls while a lock request waits. That wait must last until they end it, not for the default of a second.
            await using var playground = await QuietPlayground.StartAsync(api, offset, "--set tikv.region.max-lock-wait=20s");
            var (pds, stores, _) = ClusterPorts.At(offset);
            foreach (var program in possible)
                Of.Add(program, await ProgramRun.OfAsync(program, new { pds, stores, files = Files() }));
            Assert.Equal(0, await playground.TerminateAsync());
        }

        public Task DisposeAsync() => Task.CompletedTask;

        /// <summary>
        /// Returns the descriptors of the .proto files, each after the files that it imports, for clients that load descriptors instead of .proto
        /// files.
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
}
