// Runs 100 transfers between four accounts at the same time. No money gets lost. With ./tkv playground running:
//     dotnet run --project samples/Bank

using TiKvActors.Client;

await using var client = new TikvClient(args is [var connectionString] ? connectionString : "127.0.0.1:2379");
string[] accounts = ["bank:ada", "bank:alan", "bank:edsger", "bank:grace"];

await client.Transactions.RunAsync(async opening =>
{
    foreach (var account in accounts)
        await opening.PutObjectAsync(account, 100);
});

// After a conflict, RunAsync runs the transfer again.
await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => client.Transactions.RunAsync(TransferAsync)));

var balances = await client.Transactions.ScanObjectsAsync<int>("bank:").ToListAsync();
foreach (var (account, balance) in balances)
    Console.WriteLine($"{account} has {balance}");
Console.WriteLine($"total: {balances.Sum(pair => pair.Value)}");

async Task TransferAsync(ITransaction transaction)
{
    var from = accounts[Random.Shared.Next(accounts.Length)];
    var to = accounts[Random.Shared.Next(accounts.Length)];
    await transaction.PutObjectAsync(from, await transaction.GetObjectAsync<int>(from) - 1);
    await transaction.PutObjectAsync(to, await transaction.GetObjectAsync<int>(to) + 1);
}
