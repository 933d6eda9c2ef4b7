namespace TiKvActors.Client.Tests.Tables;

public sealed class HotRecordTests : TableTestBase
{
    private const int Callers = 32;

    private readonly TikvTable<Score, int> _scores = new("score", score => score.Id);

    public HotRecordTests() => _scores.Index("points", score => score.Points);

    /// <summary>A retry that locked the entries of its previous attempt would deadlock with the next writer.</summary>
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Retries_of_several_clients_lock_the_record_and_commit(int seed) =>
        Time.Run(async () =>
        {
            await PutAsync(_scores, new Score(1, 0));
            var random = new Random(seed);
            var clients = Enumerable.Range(0, 4).Select(_ => FlakyLink.WithDelays(Cluster, random).Client).ToList();

            var attempts = await Task.WhenAll(
                Enumerable.Range(0, Callers).Select(caller => AddAsync(clients[caller % clients.Count].Transactions))
            );

            Assert.Equal(new Score(1, Callers), await _scores.GetAsync(Client, 1));
            Assert.InRange(attempts.Max(), 2, 4);
        });

    private async Task<int> AddAsync(ITransactionClient client)
    {
        var attempts = 0;
        await client.RunAsync(async transaction =>
        {
            attempts++;
            var old = await _scores.GetAsync(transaction, 1);
            await _scores.PutAsync(transaction, new Score(1, old!.Points + 1));
        });
        return attempts;
    }

    private sealed record Score(int Id, int Points);
}
