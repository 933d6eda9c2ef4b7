using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests that large records are loaded in smaller batches.</summary>
public sealed class RecordBatchTests : TableTestBase
{
    private readonly TikvTable<Upload, int> _uploads = new("upload", upload => upload.Id);
    private readonly TikvIndex<Upload> _byExpiry;

    public RecordBatchTests() => _byExpiry = _uploads.Expiry(upload => upload.Expires);

    [Theory]
    [InlineData(10, 150, new[] { 32, 118 })]
    [InlineData(500_000, 50, new[] { 32, 8, 8, 2 })]
    public void Scan_of_an_index_adapts_to_the_size_of_its_records(int bytes, int records, int[] batches) =>
        Time.Run(async () =>
        {
            await FillAsync(bytes, records);

            var ids = await _byExpiry.ScanAsync(Client).Select(upload => upload.Id).ToListAsync();

            Assert.Equal(Enumerable.Range(0, records), ids);
            Assert.Equal(batches, Sent<BatchGetRequest>().Select(request => request.Keys.Count));
        });

    [Fact]
    public void Sweep_deletes_fewer_large_records_at_once() =>
        Time.Run(async () =>
        {
            await FillAsync(bytes: 500_000, records: 50);

            await new ExpirySweeper<Upload, int>(Client, _uploads, _byExpiry, NullLogger.Instance).SweepAsync(default);

            Assert.Equal(0, await _uploads.CountAsync(Client));
            // Each record has one entry.
            Assert.Equal([32, 8, 8, 2], Sent<PrewriteRequest>().Select(request => request.Mutations.Count / 2));
        });

    private async Task FillAsync(int bytes, int records)
    {
        foreach (var id in Enumerable.Range(0, records))
            await PutAsync(_uploads, new Upload(id, new DateTime(1950, 1, 1), new string('x', bytes)));
        Cluster.KvRequests.Clear();
    }

    private IEnumerable<T> Sent<T>() => Cluster.KvRequests.Select(sent => sent.Request).OfType<T>();

    private sealed record Upload(int Id, DateTime Expires, string Content);
}
