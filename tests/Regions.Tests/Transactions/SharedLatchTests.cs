using Google.Protobuf;
using TiKvActors.Regions.Scheduler;

namespace TiKvActors.Regions.Tests.Transactions;

public class SharedLatchTests
{
    private static readonly ByteString[] _parent = [ByteString.CopyFromUtf8("parent")];
    private readonly Latches<string> _latches = new();

    [Fact]
    public void Readers_share_a_key_and_take_turns_with_writers()
    {
        Assert.True(_latches.Acquire("first child", [], readKeys: _parent));
        Assert.True(_latches.Acquire("second child", [], readKeys: _parent));
        Assert.False(_latches.Acquire("writer", _parent));
        Assert.False(_latches.Acquire("third child", [], readKeys: _parent));
        Assert.False(_latches.Acquire("next writer", _parent, isNext: true));

        Assert.Empty(_latches.Release("second child"));
        Assert.Equal(["writer"], _latches.Release("first child"));
        Assert.Equal(["third child"], _latches.Release("writer"));
        Assert.Equal(["next writer"], _latches.Release("third child"));
        _latches.Release("next writer");
        Assert.False(_latches.IsHeld(_parent[0]));
    }

    [Fact]
    public void Range_waits_for_a_reader()
    {
        Assert.True(_latches.Acquire("child", [], readKeys: _parent));
        Assert.False(_latches.Acquire("deletion", [], [new LatchRange(ByteString.Empty, ByteString.Empty)]));
        Assert.Equal(["deletion"], _latches.Release("child"));
    }
}
