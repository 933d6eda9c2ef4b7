using System.Runtime.InteropServices;
using RocksDbSharp;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Tests.Terminal;

public class ExitCodeMapperTests
{
    [Fact]
    public void Each_failure_has_its_exit_status()
    {
        Assert.Equal(4, ExitCodeMapper.Describe(new UndeterminedException("lost")).ExitCode);
        Assert.Equal(4, ExitCodeMapper.Describe(new CommitUndeterminedException("lost", 1, [1])).ExitCode);
        Assert.Equal(1, ExitCodeMapper.Describe(new OperationCanceledException()).ExitCode);
        Assert.Equal(2, ExitCodeMapper.Describe(new InvalidRequestException("key too long")).ExitCode);
        Assert.Equal(1, ExitCodeMapper.Describe(new ConnectionFailedException("nobody there")).ExitCode);
        const string full =
            "IO error: No space left on device: While appending to file: /raft/000012.log: No space left on device";
        var failure = new RocksDbException(Marshal.StringToHGlobalAnsi(full));
        Assert.Equal((1, $"{full}. {DiskErrors.Remedy}"), ExitCodeMapper.Describe(failure));
        Assert.Equal((1, "the disk hangs"), ExitCodeMapper.Describe(new EngineFailedException("the disk hangs", null)));
        Assert.Contains(
            "a bug in tkv",
            ExitCodeMapper.Describe(new InvalidOperationException("oops")).Message,
            StringComparison.Ordinal
        );
    }
}
