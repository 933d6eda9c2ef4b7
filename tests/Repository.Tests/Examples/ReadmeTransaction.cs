using TiKvActors.Client;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>The README's bank transfer.</summary>
internal static class ReadmeTransaction
{
    public static async Task RunAsync(string endpoint)
    {
        // begin
        await using var tikv = new TikvClient(endpoint);
        await tikv.Transactions.RunAsync(opening => opening.PutObjectAsync("balance:ada", 150));
        await tikv.Transactions.RunAsync(async transfer =>
        {
            await transfer.PutObjectAsync("balance:ada", await transfer.GetObjectAsync<int>("balance:ada") - 100);
            await transfer.PutObjectAsync("balance:grace", await transfer.GetObjectAsync<int>("balance:grace") + 100);
        });
        // end
    }
}
