using System.Security.Cryptography;
using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions;

namespace TiKvActors.Regions.Tests.Transactions;

public sealed class HashedKeyDetectorTests
{
    private readonly HashedKeyDetector _detector = new();

    [Fact]
    public void Hashes_of_a_few_directories_are_reported_once()
    {
        var keys = Enumerable.Range(0, 40).Select(i => SHA256.HashData(Encoding.UTF8.GetBytes($"/dir{i}")));
        Assert.Equal(1, keys.Count(Write));
        Assert.True(_detector.HasDetected);
    }

    [Fact]
    public void Text_and_a_fixed_binary_prefix_are_not_reported()
    {
        for (var letter = 0; letter < 5000; letter++)
        {
            Write(Encoding.UTF8.GetBytes($"{(char)letter}"));
            Write([0x80, (byte)letter]);
        }

        Assert.False(_detector.HasDetected);
    }

    private bool Write(byte[] key) =>
        _detector.Observe(
            new PrewriteRequest
            {
                Context = new Context { ApiVersion = APIVersion.V1 },
                Mutations = { new Mutation { Key = ByteString.CopyFrom(key) } },
            }
        );
}
