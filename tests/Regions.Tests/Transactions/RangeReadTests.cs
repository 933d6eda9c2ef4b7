using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>Tests reads of many keys. Only the keys in the middle have values.</summary>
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
            var step = Run(new ScanRequest { StartKey = start, CountLimit = limit - rows });
            rows += step.Count;
            start = step.CountEnd;
            steps++;
        } while (rows < limit && !start.IsEmpty);
        Assert.Equal(expected, rows);
        Assert.InRange(steps, 10, 100);
    }

    [Theory]
    [InlineData(10, true)]
    [InlineData(InlineReads.MaxBytes, false)]
    public void Batch_get_runs_inline_unless_its_values_are_large(int valueBytes, bool isInline)
    {
        var request = new BatchGetRequest { Context = new Context(), Version = 20 };
        foreach (var key in new[] { "a", "b", "c" })
        {
            _rows.Put(key, 10, 11, new string('v', valueBytes));
            request.Keys.Add(ByteString.CopyFromUtf8(key));
        }

        var read = new KvBatchGet(request, TimeSpan.MaxValue, NewScope());
        var left = new InlineReads(() => _rows.Snapshot(), _clock).Respond([new ReadTask(read, new Region())]);
        Assert.Equal(isInline, left.Count == 0);
        using var snapshot = _rows.Snapshot();
        foreach (var task in left)
            ReadExecutor.Execute(task, snapshot, _clock);
        var pairs = Assert.IsType<BatchGetResponse>(Assert.Single(_responses)).Pairs;
        Assert.Equal([valueBytes, valueBytes, valueBytes], pairs.Select(pair => pair.Value.Length));
    }

    private RequestScope NewScope() => new(this, APIVersion.V1, int.MaxValue, IRegionEventListener.None);

    private static string Key(int number) => $"key{number:D5}";

    private IEnumerable<string> Scan(bool isReverse, uint limit) =>
        Run(new ScanRequest { Reverse = isReverse, Limit = limit }).Pairs.Select(pair => pair.Key.ToStringUtf8());

    private ScanResponse Run(ScanRequest request)
    {
        request.Context = new Context();
        request.Version = 20;
        var scope = NewScope();
        RangeRead read =
            request.CountLimit > 0
                ? new KvCount(request, TimeSpan.MaxValue, scope)
                : new KvScan(request, TimeSpan.MaxValue, scope);
        using var snapshot = _rows.Snapshot();
        _responses.Clear();
        _slices = read.ExecuteAllSlices(snapshot, new Region { Id = 1 }, _clock, _cleared);
        return Assert.IsType<ScanResponse>(Assert.Single(_responses));
    }
}
