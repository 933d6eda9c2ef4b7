using System.Globalization;
using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Moves money between accounts at both ends of the key space. All accounts, read at one timestamp, must have the same
/// sum as at the beginning.
/// </summary>
internal sealed class BankClient(StoreCluster cluster, int number) : TransactionClient(cluster, $"bank client {number}")
{
    private const int Opening = 100;

    // None of these keys is raw in either API mode. The raw keys lie between them, so that splits put the accounts into
    // different regions.
    private static readonly ByteString[] Accounts =
    [
        .. new[] { "j0", "j1", "s0", "s1" }.Select(ByteString.CopyFromUtf8),
    ];

    public static bool IsBalanced(Dictionary<string, string> copy) =>
        Accounts.Sum(account => Balance(copy.GetValueOrDefault(account.ToStringUtf8()))) == Opening * Accounts.Length;

    protected override async Task AuditAsync(ulong timestamp)
    {
        var sum = 0;
        foreach (var account in Accounts)
            sum += Balance(await ReadAsync(account, timestamp));
        Cluster.Checker.Check(sum == Opening * Accounts.Length, () =>
            $"bank client {number} finds {sum} at {timestamp}"
        );
        World.Coverage.Count("bank: audits");
    }

    protected override async Task TransactAsync()
    {
        var from = World.Random.Next(Accounts.Length);
        ByteString[] accounts =
        [
            Accounts[from],
            Accounts[(from + World.Random.Next(1, Accounts.Length)) % Accounts.Length],
        ];
        var start = await TimestampAsync();
        if (await ReadAsync(start, accounts, isPessimistic: Prefers(0.4)) is not var (forUpdate, found))
            return;
        var payer = Balance(found[0]);
        var payee = Balance(found[1]);
        var amount = payer > Opening && World.Chance(0.5) ? payer - Opening : World.Random.Next(1, 10);
        await CommitAsync(start, [Update(accounts[0], payer - amount), Update(accounts[1], payee + amount)], forUpdate);
    }

    /// <summary>Returns the mutation that sets a balance. An account with the opening balance has no row.</summary>
    private Mutation Update(ByteString account, int balance)
    {
        if (balance != Opening)
            return Put(account, $"{balance}");
        World.Coverage.Count("bank: rows of accounts deleted");
        return new Mutation { Op = Op.Del, Key = account };
    }

    private static int Balance(string? found) =>
        found is null ? Opening : int.Parse(found, CultureInfo.InvariantCulture);
}
