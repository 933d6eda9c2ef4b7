using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Tables;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Tests.Tables;

/// <summary>Tests that large records are loaded a few at a time, even after many small ones.</summary>
public sealed class RecordBatchTests : TableTestBase
{
    private const int Small = 600;
    private const int Large = 24;
    private const int LargeBytes = 1 << 20;

    private readonly TikvTable<Author, int> _owners = new("owner", owner => owner.Id);
    private readonly TikvTable<Upload, int> _uploads = new("upload", upload => upload.Id);
    private readonly TikvIndex<Upload> _byOwner;
    private readonly List<int> _parsedSinceRequest = [0];

    public RecordBatchTests()
    {
        _byOwner = _uploads.Reference("owner", _owners, upload => upload.Owner, OnDelete.Cascade);
        _uploads.Expiry(upload => upload.Expires);
        _uploads.Index("watched", upload => upload.Content.Length >= LargeBytes && ++_parsedSinceRequest[^1] > 0);
    }

    [Fact]
    public void Scan_of_an_index_holds_few_large_records() =>
        Time.Run(async () =>
        {
            await FillAsync(expires: null);
            var ids = await _byOwner.ScanAsync(Client).Select(upload => upload.Id).ToListAsync();
            Assert.Equal(Enumerable.Range(0, Small + Large), ids);
            Assert.InRange(Cluster.KvRequests.Count(sent => sent.Request is BatchGetRequest), Large / 5, 4 * Large);
        });

    [Theory]
    [InlineData("expiry")]
    [InlineData("cascade")]
    [InlineData("batch")]
    [InlineData("clear")]
    public void Deletion_holds_few_large_records(string way) =>
        Time.Run(async () =>
        {
            await FillAsync(way == "expiry" ? DateTime.UnixEpoch.AddYears(-20) : null);
            await (
                way switch
                {
                    "expiry" => new ExpirySweeper(Client, _uploads.Schema, NullLogger.Instance).SweepAsync(default),
                    "cascade" => Client.RunAsync(t => _owners.DeleteAsync(t, 1)),
                    "batch" => Client.RunAsync(t => _uploads.BatchDeleteAsync(t, Enumerable.Range(0, Small + Large))),
                    _ => _uploads.ClearAsync(Client),
                }
            );
            Assert.InRange(_parsedSinceRequest.Max(), 1, 6);
            Assert.Equal(0, await Client.CountAsync(KeyRange.Prefix(new TupleKey("table:upload", "record"))));
        });

    private async Task FillAsync(DateTime? expires)
    {
        await PutAsync(_owners, new Author(1));
        await PutAsync(_uploads, [.. Enumerable.Range(0, Small).Select(id => new Upload(id, 1, expires, ""))]);
        foreach (var id in Enumerable.Range(Small, Large))
            await PutAsync(_uploads, new Upload(id, 1, expires, new string('x', LargeBytes)));
        Cluster.KvRequests.Clear();
        _parsedSinceRequest[0] = 0;
        Cluster.OnKv = async (_, _, _, _) =>
        {
            _parsedSinceRequest.Add(0);
            return null;
        };
    }

    private sealed record Upload(int Id, int Owner, DateTime? Expires, string Content);
}
