namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// When a transaction may conflict (docs/concepts/transactions.md, "The model"). The model is told the keys of all
/// calls up to the conflict, even of those that fail.
/// </summary>
internal sealed class ConflictModel(string name, TransactionOptions mode)
{
    private readonly HashSet<string> _read = [];
    private readonly HashSet<string> _written = [];
    private readonly HashSet<string> _locked = [];

    public WriteConflictException? Conflict { get; set; }

    public void Read(params IEnumerable<string> keys) => Add(_read, keys);

    public void Write(params IEnumerable<string> keys) => Add(_written, keys);

    public void Lock(params IEnumerable<string> keys) => Add(_locked, keys);

    /// <param name="isContended">Whether another transaction has locked a key while this one was running.</param>
    public void Check(ulong readTs, History history, Func<string, bool> isContended)
    {
        if (Conflict is not { ConflictTimestamp: var otherTs })
            return;
        var key = Conflict.Key.S()!;
        var isClaimed = _written.Contains(key) || _locked.Contains(key);
        var isValidated = mode.Isolation == TransactionIsolation.Serializable && _read.Contains(key);
        Allow(!mode.Pessimistic || _read.Count > 0, "it has read nothing");
        Allow(isClaimed || isValidated, "it doesn't depend on that key");
        if (otherTs == 0)
        {
            // A call that locks several keys doesn't learn which of them had a newer commit.
            Allow(isContended(key) || (mode.Pessimistic && _locked.Any(isContended)), "it had no competitor");
            return;
        }

        Allow(otherTs > readTs, "its snapshot has the other commit");
        Allow(isClaimed || history.Writes(key, otherTs - 1, otherTs).Any(), "that key was not written");
        Allow(!mode.Pessimistic || _written.Contains(key) || _read.Contains(key), "it has only locked that key");

        void Allow(bool isAllowed, string objection) =>
            Assert.True(isAllowed, $"{name} has a conflict over {key}, although {objection}");
    }

    private void Add(HashSet<string> set, IEnumerable<string> keys)
    {
        if (Conflict is null)
            set.UnionWith(keys);
    }
}
