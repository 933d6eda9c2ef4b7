namespace TiKvActors.Conformance;

/// <summary>
/// Tests the server with gRPC's C core, where it differs from @grpc/grpc-js. python/core.py contains the cases, and
/// runs all of them once.
/// </summary>
public sealed class PythonTests
{
    private static readonly Lazy<Task<(ProgramRun Run, List<string> Errors)>> _run = new(RunAsync);

    public static TheoryData<string> Cases => ProgramRun.CasesOf("core.py");

    [PythonTheory]
    [MemberData(nameof(Cases))]
    public async Task Python_client_sees_correct_gRPC(string sees) => (await _run.Value).Run.AssertPassed(sees);

    [PythonTheory]
    [InlineData(0)]
    public async Task Python_client_leaves_no_calls_or_connections_behind(int errors) =>
        Assert.True((await _run.Value).Errors.Count == errors, string.Join('\n', (await _run.Value).Errors));

    /// <summary>
    /// Runs the program against a server with the echo service, and returns the errors that the server has logged, too.
    /// </summary>
    private static async Task<(ProgramRun Run, List<string> Errors)> RunAsync()
    {
        await using var server = await TestServer.StartAsync();
        var echo = Convert.ToBase64String(EchoReflection.Descriptor.SerializedData.Span);
        var run = await ProgramRun.OfAsync("core.py", new { port = server.Port, echo });
        await Eventually.TrueAsync(
            () => server.Echo.Running == 0 && server.Connections == 0,
            () => $"{server.Echo.Running} calls and {server.Connections} connections are left over"
        );
        return (run, [.. server.Reports]);
    }
}
