using TiKvActors.Storage.Stores;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests data directories on mounts without file locks or chmod, see sharedmount.c.</summary>
public sealed class SharedMountTests : IDisposable
{
    private const string StartsNode = "so this command starts one";

    private static readonly Lazy<string> _library = new(() =>
        Gcc.Compile("sharedmount.c", "sharedmount.so", "-shared", "-fPIC")
    );

    private readonly TemporaryDirectory _root = new();

    private string Data => _root.File("data");

    public void Dispose() => _root.Dispose();

    [Fact, NeedsGcc]
    public async Task Command_without_locks_starts_no_second_node_beside_a_live_one()
    {
        await using var server = Server(environment: null);
        await server.ReadyAsync();

        await using var command = Command("raw get fruit");

        Assert.Equal(1, await command.ExitAsync());
        Assert.Contains("a node uses it", command.Output);
        Assert.DoesNotContain(StartsNode, command.Output);
        Assert.Equal(0, await server.TerminateAsync());
        Assert.False(File.Exists(OwnerMark.FileOf(Data)));
    }

    [Fact, NeedsGcc]
    [Trait("Tier", "Full")]
    public async Task Server_without_locks_refuses_a_live_directory_and_opens_it_after_a_crash()
    {
        await using var first = Server(WithoutLocks());
        await first.ReadyAsync();
        await using (var second = Server(WithoutLocks()))
        {
            Assert.Equal(1, await second.ExitAsync());
            Assert.Contains($"{Data} is in use by process {first.Id}", second.Output);
        }

        await first.KillAsync();

        await using var third = Server(WithoutLocks());
        await third.ReadyAsync();
    }

    [Fact, NeedsGcc]
    [Trait("Tier", "Full")]
    public async Task Paused_node_stops_when_it_finds_its_directory_taken_and_nothing_acknowledged_is_lost()
    {
        var offset = Ports.FreeOffset();
        var endpoint = $"--endpoint=127.0.0.1:{Ports.Pd + offset}";
        await using var server = Server(environment: null, offset);
        await server.ReadyAsync();
        await Programs.RunTkvAsync(0, "raw", "put", "fruit", "pears", endpoint);
        await using var load = new TkvProcess($"bench put --seconds 120 --clients 4 --keys 100 {endpoint}");
        await Eventually.TrueAsync(
            async () => (await Programs.RunTkvAsync(0, "raw", "scan", "--limit=5", endpoint)).Output.Count('\n') > 2,
            "the load writes"
        );

        await server.SignalAsync("STOP");
        await using (var command = Command("raw put tree oak"))
            Assert.Equal(0, await command.ExitAsync());
        await server.SignalAsync("CONT");

        Assert.Equal(1, await server.ExitAsync());
        Assert.Contains("TKA124", server.Output);
        Assert.Equal("pears\n", (await Programs.RunTkvAsync(0, "raw", "get", "fruit", "--data", Data)).Output);
        Assert.Equal("oak\n", (await Programs.RunTkvAsync(0, "raw", "get", "tree", "--data", Data)).Output);
    }

    [Fact, NeedsGcc]
    [Trait("Tier", "Full")]
    public async Task Mount_that_refuses_chmod_works_unless_every_user_can_enter_it()
    {
        var environment = WithoutLocks();
        environment["SHAREDMOUNT_MODE"] = "777";
        await using (var open = Server(environment))
        {
            Assert.Equal(1, await open.ExitAsync());
            Assert.Contains("chmod is refused there. Mount the file system with dir_mode=0700", open.Output);
        }

        Directory.Delete(Data, recursive: true);
        environment["SHAREDMOUNT_MODE"] = "770";
        await using var closed = Server(environment);
        await closed.ReadyAsync();
    }

    private static Dictionary<string, string> WithoutLocks() => Gcc.Preload(_library.Value);

    private TkvProcess Server(Dictionary<string, string>? environment, int? offset = null) =>
        new($"server --data \"{Data}\" --port-offset {offset ?? Ports.FreeOffset()}", environment);

    private TkvProcess Command(string arguments) => new($"{arguments} --data \"{Data}\"", WithoutLocks());
}
