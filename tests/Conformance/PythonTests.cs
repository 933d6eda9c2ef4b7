namespace TiKvActors.Conformance;

/// <summary>
/// Tests the server with gRPC's C core, where it differs from @grpc/grpc-js. python/core.py contains the cases, and
/// runs all of them once.
/// </summary>
public sealed class PythonTests
{
    [Fact]
    public async Task Python_client_sees_correct_gRPC_and_leaves_no_calls_or_connections_behind()
    {
        await using var server = await TestServer.StartAsync();
        var echo = Convert.ToBase64String(EchoReflection.Descriptor.SerializedData.Span);
        await ForeignClient.AssertPassesAsync("core.py", new { port = server.Port, echo });
        await Eventually.TrueAsync(
            () => server.Echo.Running == 0 && server.Connections == 0,
            () => $"{server.Echo.Running} calls and {server.Connections} connections are left over"
        );
        Assert.Empty(server.Reports);
    }
}
