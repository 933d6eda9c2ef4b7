using System.Collections.Immutable;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// What <see cref="ITransaction"/> promises. The model is told the results of a transaction's calls, in the order in
/// which they were made. Most results depend on other transactions, so <see cref="Check"/> judges them when all have
/// ended.
/// </summary>
/// <param name="commitTs">Null if the transaction is not committed.</param>
internal sealed class TransactionModel(
    string name,
    TransactionOptions mode,
    ulong readTs,
    ulong? commitTs,
    History history
)
{
    private readonly List<Action> _checks = [];
    private readonly HashSet<string> _read = [];
    private readonly HashSet<string> _readFromSnapshot = [];
    private readonly HashSet<string> _locked = [];

    /// <summary>
    /// The values of the keys that were locked pessimistically before any read. They may be newer than the snapshot.
    /// </summary>
    private readonly Dictionary<string, string?> _latest = [];

    private readonly Dictionary<
        Savepoint,
        (ImmutableDictionary<string, string?>, ImmutableHashSet<string>)
    > _savepoints = [];

    /// <summary>The keys that the commit must find absent.</summary>
    private ImmutableHashSet<string> _inserted = [];

    public ImmutableDictionary<string, string?> Writes { get; private set; } =
        ImmutableDictionary<string, string?>.Empty;

    public bool HasKeys => Writes.Count + _locked.Count > 0;

    public void Read(string key, string? value) =>
        ExpectValue(key, expected => expected == value, $"has read {value ?? "nothing"}");

    public void ReadExistence(string key, bool exists) =>
        ExpectValue(
            key,
            expected => (expected is not null) == exists,
            exists ? "has found a value" : "has found no value"
        );

    public void Write(string key, string? value)
    {
        if (mode.Pessimistic)
            _locked.Add(key);
        Writes = Writes.SetItem(key, value);
    }

    public void Insert(string key, string value)
    {
        if (mode.Pessimistic || Writes.ContainsKey(key))
            ReadExistence(key, exists: false);
        else
            _inserted = _inserted.Add(key);
        Write(key, value);
    }

    public void Lock(string key, string? value)
    {
        if (_locked.Add(key) && mode.Pessimistic && !_read.Contains(key))
            _latest[key] = value;
        else
            Read(key, value);
    }

    public void SetSavepoint(Savepoint savepoint) => _savepoints[savepoint] = (Writes, _inserted);

    public void RollBackTo(Savepoint savepoint) => (Writes, _inserted) = _savepoints[savepoint];

    public void Check()
    {
        _checks.ForEach(check => check());
        if (commitTs is not { } committed)
            return;
        foreach (var key in _inserted)
            Assert.True(history.ValueAt(key, committed - 1) is null, $"{name} has inserted {key}, which existed");
        foreach (var (key, value) in _latest)
            Assert.True(
                history.ValueAt(key, committed - 1) == value,
                $"{name} has locked {key}, but {value} was not its latest value"
            );
        if (mode.Isolation == TransactionIsolation.Serializable)
            CheckReads(committed);
        foreach (var key in _locked.Union(Writes.Keys).Except(_latest.Keys))
        {
            var own = Writes.ContainsKey(key) ? 1 : 0;
            Assert.True(
                history.Writes(key, readTs, committed).Count() == own,
                $"{name} is committed, although {key} had changed"
            );
        }
    }

    /// <summary>
    /// Compares values, because a transaction that inserts a key and deletes it again changes nothing.
    /// </summary>
    private void CheckReads(ulong committed)
    {
        foreach (var key in _readFromSnapshot.Except(Writes.Keys))
        {
            var read = history.ValueAt(key, readTs);
            Assert.True(
                history.Writes(key, readTs, committed).All(value => value == read),
                $"{name} is committed, although it has read {key}, which had changed"
            );
        }
    }

    private void ExpectValue(string key, Func<string?, bool> isRight, string what)
    {
        _read.Add(key);
        var isOwn = Writes.TryGetValue(key, out var own) || _latest.TryGetValue(key, out own);
        if (!isOwn)
            _readFromSnapshot.Add(key);
        _checks.Add(() =>
        {
            var expected = isOwn ? own : history.ValueAt(key, readTs);
            Assert.True(isRight(expected), $"{name} {what} for {key}, whose value for it is {expected ?? "nothing"}");
        });
    }
}
