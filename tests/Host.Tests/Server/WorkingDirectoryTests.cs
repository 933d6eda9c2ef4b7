using System.Runtime.InteropServices;

namespace TiKvActors.Host.Tests.Server;

/// <summary>Tests that no code is loaded from the working directory, where another user may have left it.</summary>
public sealed class WorkingDirectoryTests : IDisposable
{
    private readonly TemporaryDirectory _directory = new();

    public void Dispose() => _directory.Dispose();

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Server_ignores_a_RocksDB_library_in_its_working_directory()
    {
        Needs.Linux("/proc");
        File.Copy(
            Path.Combine(RuntimeEnvironment.GetRuntimeDirectory(), "libSystem.Native.so"),
            _directory.File("librocksdb-jemalloc.so")
        );
        string[] command =
        [
            "dotnet",
            TkvProcess.Program,
            "server",
            "--data=data",
            $"--port-offset={Ports.FreeOffset()}",
        ];

        await using var server = new TkvProcess(command, _directory.Path);
        await server.ReadyAsync();

        Assert.DoesNotContain(_directory.File("librocksdb"), await File.ReadAllTextAsync($"/proc/{server.Id}/maps"));
        Assert.True(Directory.Exists(_directory.File("data")));
    }
}
