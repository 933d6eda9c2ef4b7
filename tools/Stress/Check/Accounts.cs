using System.Globalization;
using System.Text;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Defines what the transactions of a check write. Each key is an account, and transactions only move money between
/// accounts. Pure.
/// </summary>
internal static class Accounts
{
    /// <summary>The balance of an account that no transaction has written yet.</summary>
    private const int Opening = 1000;

    /// <param name="id">Unique among all writes, so that each version has one known writer.</param>
    public static byte[] ValueOf(int balance, string id) =>
        Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"{balance} {id}"));

    public static int BalanceOf(byte[]? value) => BalanceOf(value is null ? null : Encoding.ASCII.GetString(value));

    /// <returns>
    /// A description of the first transaction that found a wrong sum over all accounts; null if none.
    /// </returns>
    public static string? FindMissingMoney(IReadOnlyList<HistoryOperation> transactions)
    {
        var accounts = transactions.SelectMany(t => t.Keys).Distinct().Count();
        foreach (var audit in transactions.Where(t => t.Outcome == HistoryOutcome.Ok && t.Keys.Count == accounts))
        {
            var sum = audit.Values.Sum(BalanceOf);
            if (sum != accounts * Opening)
                return string.Create(
                    CultureInfo.InvariantCulture,
                    $"{audit.Name} found a sum of {sum} in {accounts} accounts that began with {Opening} each"
                );
        }

        return null;
    }

    private static int BalanceOf(string? value) =>
        value is null ? Opening : int.Parse(value.Split(' ')[0], CultureInfo.InvariantCulture);
}
