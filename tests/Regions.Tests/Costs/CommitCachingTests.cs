using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Tests.Costs;

/// <summary>Counts RocksDB's seeks to test which commits leave their values in the record cache.</summary>
public sealed class CommitCachingTests : IDisposable
{
    private readonly TestStore _store = new();
    private readonly OneRegion _region;

    public CommitCachingTests() =>
        _region = new(new RequestGenerator("1", ListStyle.Ascending), _store, new MonotonicClock(new VirtualTime()));

    private ByteString Key => _region.Generator.Key(0);

    private long Seeks => _store.Engines.Data.Counters.ReadTickers("rocksdb.number.db.seek")[0];

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(8, false)]
    [InlineData(8, true)]
    [InlineData(600, false)]
    [InlineData(600, true)]
    public void Get_after_an_insert_or_a_change_makes_no_seek(int valueBytes, bool isOnePhase)
    {
        foreach (var startTs in (ulong[])[100, 200])
        {
            var value = ByteString.CopyFromUtf8($"{startTs}".PadRight(valueBytes));
            Commit(startTs, value, isOnePhase, new Context());
            var before = Seeks;
            _region.Submit(new GetRequest { Key = Key, Version = startTs + 50 });
            Assert.Equal(value, Assert.IsType<GetResponse>(_region.Response).Value);
            Assert.Equal(before, Seeks);
        }
    }

    [Theory]
    [InlineData("", false)]
    [InlineData("value", true)]
    public void Commit_caches_neither_an_empty_value_nor_one_of_a_client_that_declines(string value, bool declines)
    {
        Commit(100, ByteString.CopyFromUtf8(value), isOnePhase: true, new Context { NotFillCache = declines });
        Assert.Equal(0, _store.Engines.Data.Records.UsedBytes);
    }

    private void Commit(ulong startTs, ByteString value, bool isOnePhase, Context context)
    {
        _region.Submit(
            new PrewriteRequest
            {
                Context = context,
                Mutations =
                {
                    new Mutation { Key = Key, Value = value },
                },
                PrimaryLock = Key,
                StartVersion = startTs,
                TryOnePc = isOnePhase,
            }
        );
        var response = Assert.IsType<PrewriteResponse>(_region.Response);
        Assert.Empty(response.Errors);
        Assert.Equal(isOnePhase, response.OnePcCommitTs != 0);
        if (!isOnePhase)
            _region.Submit(
                new CommitRequest
                {
                    Keys = { Key },
                    StartVersion = startTs,
                    CommitVersion = startTs + 1,
                }
            );
    }
}
