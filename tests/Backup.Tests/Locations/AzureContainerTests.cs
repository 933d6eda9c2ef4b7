using TiKvActors.Backup.Locations;

namespace TiKvActors.Backup.Tests.Locations;

/// <summary>What Azure does, and its emulator doesn't.</summary>
public sealed class AzureContainerTests : IAsyncLifetime
{
    private readonly MockAzureServer _server = new();

    public Task InitializeAsync() => _server.StartAsync();

    public async Task DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Error_whose_body_comes_late_does_not_block_the_thread_that_polls_sockets()
    {
        using var location = Open();
        await Samples.WriteBackupAsync(location, "b");
        _server.Blobs["shop/other/file"] = [];
        _server.BodyDelay = TimeSpan.FromMilliseconds(200);
        var environment = MockServer.SocketsOfANode();
        environment["AZURE_STORAGE_KEY"] = MockAzureServer.Key;

        await using var command = new TkvProcess($"backup list {_server.Location}", environment);

        Assert.True(await command.ExitAsync() == 0, command.Output);
        Assert.Matches("b +complete", command.Output);
    }

    private BackupLocation Open() => new(new AzureStorage(_server.Location, MockAzureServer.Key));
}
