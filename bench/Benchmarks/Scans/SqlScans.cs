using System.Globalization;
using Google.Protobuf;
using TiKvActors.Benchmarks.PdSimulation;
using TiKvActors.Coprocessor.Codecs;
using TiKvActors.Coprocessor.Jobs;
using TiKvActors.Coprocessor.Tipb;
using TiKvActors.Coprocessor.Types;
using TiKvActors.Protocol.Coprocessorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Transactions;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;

namespace TiKvActors.Benchmarks.Scans;

/// <summary>
/// Measures TiDB's requests for <see cref="SalesTable"/>. They run in slices, as on a store's reader.
/// </summary>
internal sealed class SqlScans(DataEngine data, int rows) : IResponder
{
    private const int Runs = 3;

    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private Response _response = new();

    public void Run()
    {
        SalesTable.Fill(data, rows);
        Measure("as written, COUNT(*)", SalesTable.Count);
        Measure("as written, filtered SUM", SalesTable.FilteredSum);
        data.Db.CompactRange((byte[]?)null, null, data.Handle(ColumnFamily.Write));
        Measure("compacted, COUNT(*)", SalesTable.Count);
        Measure("compacted, filtered SUM", SalesTable.FilteredSum);
    }

    void IResponder.Respond(IMessage response) => _response = (Response)response;

    private void Measure(string what, DAGRequest plan)
    {
        // Run without measuring, to compile the code and fill the caches.
        for (var i = 0; i < Runs; i++)
            Execute(plan);
        var allocated = GC.GetAllocatedBytesForCurrentThread();
        var median = Enumerable.Range(0, Runs).Select(_ => Execute(plan)).Order().ElementAt(Runs / 2);
        var bytesPerRow = (GC.GetAllocatedBytesForCurrentThread() - allocated) / Runs / rows;
        var result = new ByteReader(SelectResponse.Parser.ParseFrom(_response.Data).Chunks.Single().RowsData.Memory);
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{what} = {DatumCodec.Read(ref result)}: {rows / median.TotalSeconds:N0} rows per second of CPU time, "
                    + $"{bytesPerRow} bytes allocated for each"
            )
        );
    }

    /// <returns>The CPU time that the request has taken.</returns>
    private TimeSpan Execute(DAGRequest plan)
    {
        var began = ThreadTime.Now();
        var request = new Request
        {
            Context = new Context(),
            Tp = CoprocessorHandler.DagType,
            StartTs = 100,
            Data = plan.ToByteString(),
        };
        var start = ByteString.CopyFrom(SalesTable.Key(0));
        var end = ByteString.CopyFrom(SalesTable.Key(rows));
        request.Ranges.Add([new() { Start = start, End = end }]);
        var scope = new RequestScope(this, APIVersion.V1, int.MaxValue, IRegionEventListener.None);
        var (read, _) = new RequestFactory(_clock, new PdTime(_clock), Random.Shared).Create(
            request,
            TimeSpan.MaxValue,
            scope
        );
        var task = new ReadTask((ReadRequest)read!, new Region { Id = 1 });
        using var snapshot = data.NewSnapshot();
        do
        {
            ReadExecutor.Execute(task, snapshot, _clock);
        } while (task.Request.HasNextSlice);
        return ThreadTime.Now() - began;
    }
}
