using System.Reflection;
using System.Security.Cryptography;
using System.Text;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace TiKvActors.Support;

/// <summary>
/// Makes the tests behave alike under <c>./tkv test</c>, <c>dotnet test</c> and an IDE. It finds only the tests of the
/// current <see cref="Tier"/>, limits how many run at once, and lets <see cref="Needs"/> skip a test.
/// </summary>
public sealed class TieredFramework : XunitTestFramework
{
    private const int BlockedThreads = 12;

    public TieredFramework(IMessageSink diagnostics)
        : base(diagnostics)
    {
        TestEnvironment.Isolate();
        // The runner and synchronous tests block threads of the pool, which would stall clients for seconds.
        ThreadPool.GetMinThreads(out var workers, out var forIo);
        ThreadPool.SetMinThreads(workers + BlockedThreads, forIo);
    }

    protected override ITestFrameworkDiscoverer CreateDiscoverer(IAssemblyInfo assemblyInfo) =>
        new Discoverer(assemblyInfo, SourceInformationProvider, DiagnosticMessageSink);

    protected override ITestFrameworkExecutor CreateExecutor(AssemblyName assemblyName) =>
        new Executor(assemblyName, SourceInformationProvider, DiagnosticMessageSink);

    private sealed class Discoverer(
        IAssemblyInfo assembly,
        ISourceInformationProvider sources,
        IMessageSink diagnostics
    ) : XunitTestFrameworkDiscoverer(assembly, sources, diagnostics)
    {
        /// <returns>Whether the discovery continues.</returns>
        protected override bool FindTestsForMethod(
            ITestMethod testMethod,
            bool includeSourceInformation,
            IMessageBus messageBus,
            ITestFrameworkDiscoveryOptions discoveryOptions
        )
        {
            if (!Tier.IsFull && IsInFullTier(testMethod))
                return true;
            return base.FindTestsForMethod(testMethod, includeSourceInformation, messageBus, discoveryOptions);
        }

        private static bool IsInFullTier(ITestMethod test) =>
            test
                .Method.GetCustomAttributes(typeof(TraitAttribute))
                .Concat(test.TestClass.Class.GetCustomAttributes(typeof(TraitAttribute)))
                .Any(trait => trait.GetConstructorArguments().SequenceEqual(["Tier", "Full"]));
    }

    private sealed class Executor(AssemblyName assembly, ISourceInformationProvider sources, IMessageSink diagnostics)
        : XunitTestFrameworkExecutor(assembly, sources, diagnostics)
    {
        private const string ParallelTests = "xunit.execution.MaxParallelThreads";

        /// <summary>Each test may run a cluster, so a machine's memory and disk run out before its cores do.</summary>
        private const int MaxParallelTests = 4;

        protected override ITestFrameworkDiscoverer CreateDiscoverer() =>
            new Discoverer(AssemblyInfo, SourceInformationProvider, DiagnosticMessageSink);

        protected override void RunTestCases(
            IEnumerable<IXunitTestCase> testCases,
            IMessageSink executionMessageSink,
            ITestFrameworkExecutionOptions executionOptions
        )
        {
            if (executionOptions.GetValue<int?>(ParallelTests) is null)
                executionOptions.SetValue<int?>(ParallelTests, Math.Min(Environment.ProcessorCount, MaxParallelTests));
            using var runner = new XunitTestAssemblyRunner(
                TestAssembly,
                testCases,
                DiagnosticMessageSink,
                new SkippingSink(executionMessageSink),
                executionOptions
            );
            using var turn = TestEnvironment.IsScheduledByScript ? null : WaitForTurn();
            try
            {
                Task.Run(runner.RunAsync).Wait();
            }
            finally
            {
                turn?.ReleaseMutex();
            }
        }

        /// <summary>An IDE may start all projects of a checkout at once. Their clusters would starve each other.</summary>
        private static Mutex WaitForTurn()
        {
            var checkout = Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(Checkout.Root)));
            var turn = new Mutex($"tkv-{checkout}", new NamedWaitHandleOptions { CurrentSessionOnly = false });
            try
            {
                turn.WaitOne();
            }
            catch (AbandonedMutexException)
            {
                // The previous run was killed, and this thread now owns the mutex.
            }

            return turn;
        }
    }

    /// <summary>Reports a test whose <see cref="Needs"/> are not met as skipped.</summary>
    private sealed class SkippingSink(IMessageSink inner) : LongLivedMarshalByRefObject, IMessageSink
    {
        public bool OnMessage(IMessageSinkMessage message)
        {
            if (message is not ITestFailed failed)
                return inner.OnMessage(message);
            var skip = Array.IndexOf(failed.ExceptionTypes, typeof(Needs.UnmetException).FullName);
            return inner.OnMessage(skip < 0 ? message : new TestSkipped(failed.Test, failed.Messages[skip]));
        }
    }
}
