using System.Collections.Immutable;
using System.Globalization;

namespace TiKvActors.Client.Tests.Programs;

/// <summary>
/// What each read of a transaction sees, and when it must not commit (docs/concepts/transactions.md, "The model"). The
/// model is told the results of the successful calls, in the order in which they were made.
/// </summary>
/// <param name="commitTs">Null if the transaction is not committed.</param>
/// <param name="history">Has all earlier commits.</param>
internal sealed class TransactionModel(
    string name,
    TransactionOptions mode,
    ulong readTs,
    ulong? commitTs,
    History history
)
{
    private readonly HashSet<string> _read = [];

    /// <summary>The locked keys that no other transaction may write between the snapshot and the commit.</summary>
    private readonly HashSet<string> _unchanged = [];

    /// <summary>The latest values of the keys that are locked pessimistically.</summary>
    private readonly Dictionary<string, string?> _latest = [];
    private readonly Dictionary<
        Savepoint,
        (ImmutableDictionary<string, string?>, ImmutableHashSet<string>)
    > _savepoints = [];

    /// <summary>The keys that the commit must find absent.</summary>
    private ImmutableHashSet<string> _inserted = [];

    public ImmutableDictionary<string, string?> Writes { get; private set; } =
        ImmutableDictionary<string, string?>.Empty;

    /// <summary>
    /// What the stores had at the end of the present call. Only a transaction that has failed needs it.
    /// </summary>
    public IReadOnlyDictionary<string, string?> Stored { get; set; } = new Dictionary<string, string?>();

    public bool HasKeys => Writes.Count + _unchanged.Count + _latest.Count > 0;

    public void Read(string key, string? value) => Expect(ValueOf(key), value, $"the value of {key}");

    public void ReadExistence(string key, bool exists) =>
        Expect(ValueOf(key) is not null, exists, $"the existence of {key}");

    public void Count(List<string> range, int? limit, long count) =>
        Expect(
            range.Where(key => ValueOf(key) is not null).Take(limit ?? int.MaxValue).LongCount(),
            count,
            "the count"
        );

    public void ReadCounter(long sum)
    {
        ExpectInSnapshot(History.Shards);
        Expect(History.Shards.Sum(shard => Number(ValueOf(shard))), sum, "the counter");
    }

    public void Write(string key, string? value)
    {
        TakeLock(key, isWrite: true);
        Writes = Writes.SetItem(key, value);
    }

    public void Insert(string key, string value)
    {
        TakeLock(key, isWrite: true);
        if (mode.Pessimistic || Writes.ContainsKey(key))
            ReadExistence(key, exists: false);
        else
            _inserted = _inserted.Add(key);
        Write(key, value);
    }

    public void RefuseInsert(string key)
    {
        TakeLock(key, isWrite: true);
        ReadExistence(key, exists: true);
    }

    public void DeleteRange(List<string> range, int count)
    {
        var present = range.FindAll(key => ValueOf(key) is not null);
        Expect(present.Count, count, "the number of deleted keys");
        present.ForEach(key => Write(key, null));
    }

    public void Add(string shard, long amount)
    {
        TakeLock(shard, isWrite: false);
        var before = TryFindOwn(shard, out var own) ? own : history.ValueAt(shard, readTs);
        Writes = Writes.SetItem(shard, $"{Number(before) + amount}");
    }

    public void Lock(string key, string? value)
    {
        TakeLock(key, isWrite: false);
        if (!mode.Pessimistic)
            _unchanged.Add(key);
        Read(key, value);
    }

    public void LockAvailable(string key, string value)
    {
        Assert.False(_latest.ContainsKey(key), $"{name} has found its own key {key} available");
        _unchanged.Add(key);
        Lock(key, value);
    }

    public void SetSavepoint(Savepoint savepoint) => _savepoints[savepoint] = (Writes, _inserted);

    public void RollBackTo(Savepoint savepoint) => (Writes, _inserted) = _savepoints[savepoint];

    /// <summary>Checks that the transaction was allowed to commit. The history must be complete.</summary>
    public void CheckCommit()
    {
        if (commitTs is not { } committed)
            return;
        foreach (var key in _inserted)
            Assert.True(history.ValueAt(key, committed - 1) is null, $"{name} has inserted {key}, which existed");
        foreach (var key in mode.Pessimistic ? _unchanged : _unchanged.Union(Writes.Keys))
        {
            var own = Writes.ContainsKey(key) ? 1 : 0;
            Assert.True(
                history.Writes(key, readTs, committed).Count() == own,
                $"{name} is committed, although {key} had changed"
            );
        }

        if (mode.Isolation != TransactionIsolation.Serializable)
            return;
        // Compare values, because a transaction that inserts a key and deletes it again changes nothing.
        // A later change may share the timestamp of a one-phase commit.
        foreach (var key in _read.Except(Writes.Keys))
        {
            var read = history.ValueAt(key, readTs);
            Assert.True(
                history.Writes(key, readTs, committed - 1).All(value => value == read),
                $"{name} is committed, although it has read {key}, which had changed"
            );
        }
    }

    private static long Number(string? value) => long.Parse(value ?? "0", CultureInfo.InvariantCulture);

    private void TakeLock(string key, bool isWrite)
    {
        if (!mode.Pessimistic || _latest.ContainsKey(key))
            return;
        _latest[key] = commitTs is { } committed ? history.ValueAt(key, committed - 1) : Stored[key];
        if (_read.Contains(key) || (isWrite && _read.Count > 0))
            _unchanged.Add(key);
    }

    private bool TryFindOwn(string key, out string? value) =>
        Writes.TryGetValue(key, out value) || _latest.TryGetValue(key, out value);

    private string? ValueOf(string key)
    {
        if (TryFindOwn(key, out var own))
            return own;
        ExpectInSnapshot(History.PlainKeys);
        _read.Add(key);
        return history.ValueAt(key, readTs);
    }

    /// <summary>A read must not miss a commit that a lock has encountered.</summary>
    private void ExpectInSnapshot(string[] keys)
    {
        foreach (var key in keys.Where(_latest.ContainsKey))
            Expect(_latest[key], history.ValueAt(key, readTs), $"the snapshot's value of the locked key {key}");
    }

    private void Expect<T>(T expected, T actual, string what) =>
        Assert.True(Equals(expected, actual), $"{name}: {what} is '{actual}', not '{expected}'");
}
