using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests long scans and counts. Only the keys in the middle have values.</summary>
public sealed class RangeReadTests : IResponder, IDisposable
{
    private const int Deleted = 20_000;
    private const int Live = 1000;

    private readonly MvccRows _rows = new();
    private readonly EmptyRangeCache _cleared = new();
    private readonly MonotonicClock _clock = new(new RestlessTime());
    private readonly List<IMessage> _responses = [];
    private int _slices;

    public RangeReadTests()
    {
        for (var i = 0; i < Deleted + Live + Deleted; i++)
        {
            if (i is >= Deleted and < Deleted + Live)
                _rows.Put(Key(i), 10, 11, "value");
            else
                _rows.Delete(Key(i), 10, 11);
        }
    }

    public void Dispose() => _rows.Dispose();

    void IResponder.Respond(IMessage response) => _responses.Add(response);

    bool IResponder.TryReserve(long bytes) => true;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Long_scan_yields_its_reader_and_later_ones_skip_the_deleted_keys_in_both_directions(bool isReverse)
    {
        var live = Enumerable.Range(Deleted, Live).Select(Key).ToList();
        Assert.Equal(isReverse ? live.AsEnumerable().Reverse() : live, Scan(isReverse, limit: 2 * Live));
        Assert.InRange(_slices, 50, int.MaxValue);

        Assert.Equal([live[^1]], Scan(isReverse: true, limit: 1));
        Assert.Equal(1, _slices);
        Assert.Equal([live[0]], Scan(isReverse: false, limit: 1));
        Assert.Equal(1, _slices);
    }

    [Theory]
    [InlineData(777, 777)]
    [InlineData(5000, Live)]
    public void Count_takes_bounded_steps(ulong limit, ulong expected)
    {
        var rows = 0ul;
        var steps = 0;
        var start = ByteString.Empty;
        do
        {
            var count = Run(new ScanRequest { StartKey = start, CountLimit = limit - rows }).Count;
            rows += count.Rows;
            start = count.NextKey;
            steps++;
        } while (rows < limit && !start.IsEmpty);
        Assert.Equal(expected, rows);
        Assert.InRange(steps, 10, 100);
    }

    private static string Key(int number) => $"key{number:D5}";

    private IEnumerable<string> Scan(bool isReverse, uint limit) =>
        Run(new ScanRequest { Reverse = isReverse, Limit = limit }).Pairs.Select(pair => pair.Key.ToStringUtf8());

    private ScanResponse Run(ScanRequest request)
    {
        request.Context = new Context();
        request.Version = 20;
        var scope = new RequestScope(this, APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        RangeRead read =
            request.CountLimit > 0
                ? new KvCount(request, TimeSpan.MaxValue, scope)
                : new KvScan(request, TimeSpan.MaxValue, scope);
        read.Cleared = _cleared;
        using var snapshot = _rows.Snapshot();
        _responses.Clear();
        _slices = read.ExecuteAllSlices(snapshot, new Region { Id = 1 }, _clock);
        return Assert.IsType<ScanResponse>(Assert.Single(_responses));
    }
}
