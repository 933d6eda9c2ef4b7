using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Tests.Transactions;

public class EntrySizeTests
{
    /// <summary>All keys have the maximum length, and the resolution of each lock writes four records.</summary>
    [Fact]
    public void Resolution_of_many_locks_of_maximum_length_fits_into_the_log()
    {
        var keys = Enumerable.Range(0, 256).Select(i => ByteString.CopyFromUtf8($"{i:D8192}")).ToList();
        var region = new TestRegion();
        region.Execute(new BatchRollbackRequest { StartVersion = 10, Keys = { keys } });
        region.Execute(
            new PrewriteRequest
            {
                StartVersion = 20,
                PrimaryLock = keys[0],
                Mutations =
                {
                    keys.Select(k => new Mutation
                    {
                        Op = Op.Put,
                        Key = k,
                        Value = ByteString.CopyFrom(new byte[300]),
                    }),
                },
            }
        );
        Assert.Equal((256, 256), (region.State.Lock.All.Length, region.State.Default.All.Length));
        region.Execute(new ResolveLockRequest { StartVersion = 20 });
        Assert.Equal((0, 0), (region.State.Lock.All.Length, region.State.Default.All.Length));
    }

    [Fact]
    public void Flashback_to_a_value_of_maximum_length_fits_into_the_log()
    {
        var region = new TestRegion();
        Write(10, "a", 500_000);
        Write(20, "b", RequestLimits.MaxEntryBytes - 1000);
        Write(30, "a", 300);
        Write(40, "b", 300);
        region.Execute(new PrepareFlashbackToVersionRequest { StartTs = 50, Version = 25 });
        region.Execute(
            new FlashbackToVersionRequest
            {
                StartTs = 50,
                CommitTs = 60,
                Version = 25,
            }
        );
        Assert.Equal(6, region.State.Default.All.Length);

        void Write(ulong startTs, string key, int bytes) =>
            region.Execute(
                new PrewriteRequest
                {
                    StartVersion = startTs,
                    PrimaryLock = ByteString.CopyFromUtf8(key),
                    TryOnePc = true,
                    Mutations =
                    {
                        new Mutation
                        {
                            Op = Op.Put,
                            Key = ByteString.CopyFromUtf8(key),
                            Value = ByteString.CopyFrom(new byte[bytes]),
                        },
                    },
                }
            );
    }
}
