using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Mvcc;
using PessimisticAction = TiKvActors.Protocol.Kvrpcpb.PrewriteRequest.Types.PessimisticAction;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>
/// Tests random histories. Clients commit in every way that TiKV offers, their steps interleave, and some clients
/// disappear. Any request may be retried later. Other clients find the locks and resolve them as TiKV's clients do. A
/// failure names its seed.
/// </summary>
public class RandomHistoryTests
{
    [Fact]
    public void Transactions_are_all_or_nothing_and_snapshots_never_change()
    {
        for (var seed = 1; seed <= 2000; seed++)
            new History(seed).Run();
    }

    private enum Way
    {
        TwoPhases,
        Pessimistic,
        Async,
        OnePhase,
    }

    /// <param name="Traits">Random bits.</param>
    private sealed record Txn(ulong StartTs, Way Way, ByteString[] Keys, int Traits)
    {
        public bool IsAsync => Way == Way.Async || (Way == Way.Pessimistic && (Traits & 1) == 0);

        /// <summary>
        /// Returns whether a pessimistic transaction locks the key before it prewrites it. It always locks its first
        /// key.
        /// </summary>
        public bool Locks(ByteString key) => key.Equals(Keys[0]) || (Traits >> (key[0] - 'a' + 1) & 1) == 0;

        public Op OpOf(ByteString key) =>
            (Traits >> (2 * (key[0] - 'a') + 5) & 3) switch
            {
                0 => Op.Del,
                1 => Op.Lock,
                _ => Op.Put,
            };

        public int Step { get; set; }

        public bool IsOver { get; set; }

        /// <summary>The commit timestamp that the client was told; 0 if it got no response or an error.</summary>
        public ulong CommittedAt { get; set; }

        /// <summary>A commit timestamp that is not used yet, so that reads can come in between; 0 if none.</summary>
        public ulong NextCommitTs { get; set; }

        /// <summary>
        /// The highest min_commit_ts of the responses so far; null if the transaction fell back to two phases.
        /// </summary>
        public ulong? MinCommitTs { get; set; } = 0;
    }

    private sealed class History(int seed)
    {
        private const ulong Expired = ulong.MaxValue;
        private static readonly ByteString[] AllKeys = [.. "abcd".Select(c => ByteString.CopyFromUtf8($"{c}"))];

        private readonly Random _random = new(seed);
        private readonly TestRegion _region = new();
        private readonly List<Txn> _txns = [];
        private readonly List<IRegionRequest> _sent = [];
        private readonly List<(ByteString Key, ulong Ts, ByteString? Value)> _reads = [];
        private ulong _lastTs = 10;
        private ulong _safePoint;

        public void Run()
        {
            for (var i = 0; i < 60; i++)
                Step();
            ResolveAll();
            foreach (var txn in _txns.Where(t => t.StartTs >= _safePoint))
                Check(txn);
            foreach (var key in AllKeys)
                Check(key);
            foreach (var (key, ts, value) in _reads)
                Assert.True(
                    Equals(Read(key, ts).Value, value),
                    $"seed {seed}: {key.ToStringUtf8()} at {ts} was {value?.ToStringUtf8()}"
                );
        }

        private void Step()
        {
            if (_random.Next(8) == 0)
                _region.ChangeLeader(++_lastTs);
            switch (_random.Next(12))
            {
                case 0 or 1 when _txns.Count < 8:
                    var keys = _random.GetItems(AllKeys, 3).Distinct().ToArray();
                    _txns.Add(new Txn(++_lastTs, (Way)_random.Next(4), keys, _random.Next(1 << 13)));
                    break;
                case 2 when _sent.Count > 0:
                    _region.Execute(_sent[_random.Next(_sent.Count)]);
                    break;
                case 3 when _region.State.Lock.All is { Length: > 0 } locks:
                    Resolve(locks[_random.Next(locks.Length)].Key, _random.Next(2) == 0 ? Expired : _lastTs);
                    break;
                case 4 or 5:
                    var key = AllKeys[_random.Next(AllKeys.Length)];
                    var ts = ++_lastTs - (ulong)_random.Next(5);
                    _region.HighestReadTs = Math.Max(_region.HighestReadTs!.Value, ts);
                    Observe(key, ts, context: null);
                    break;
                case 6 when _random.Next(4) == 0:
                    Collect();
                    break;
                case 7
                    when _txns.Where(t => !t.IsOver && t.Step > 0 && t.CommittedAt == 0).ToList()
                        is { Count: > 0 } undecided:
                    var givenUp = undecided[_random.Next(undecided.Count)];
                    givenUp.IsOver = true;
                    Send<BatchRollbackResponse>(
                        new BatchRollbackRequest { StartVersion = givenUp.StartTs, Keys = { givenUp.Keys } }
                    );
                    break;
                default:
                    if (_txns.Where(t => !t.IsOver).ToList() is { Count: > 0 } open)
                        Advance(open[_random.Next(open.Count)]);
                    break;
            }
        }

        private void Collect()
        {
            ResolveAll();
            _safePoint = Math.Max(_safePoint, _lastTs - (ulong)_random.Next(10));
            _reads.RemoveAll(r => r.Ts < _safePoint);
            foreach (var txn in _txns.Where(t => t.StartTs < _safePoint))
                txn.IsOver = true;
            _region.Execute(new GCRequest { SafePoint = _safePoint });
        }

        private void ResolveAll()
        {
            while (_region.State.Lock.All.Length > 0)
                Resolve(_region.State.Lock.All[0].Key, Expired);
        }

        /// <summary>
        /// Reads a key, and remembers the result: later reads at the same timestamp must return the same.
        /// </summary>
        private void Observe(ByteString key, ulong ts, Context? context)
        {
            if (Read(key, ts, context) is { Error: null } row)
                _reads.Add((key, ts, row.Value));
        }

        private MvccGetResult Read(ByteString key, ulong ts, Context? context = null)
        {
            var regionKey = RegionKeys.FromTxnKey(key);
            var view = new ReadView(ts, context);
            using var reader = _region.Read();
            var row = reader.Read(regionKey.Span, view);
            using var scanner = _region.Scan(view);
            var scanned = MvccGetResult.Nothing;
            while (scanner.MoveNext() == ScanStopReason.Row)
            {
                if (scanner.Key.SequenceEqual(regionKey.Span))
                    scanned = scanner.Row;
            }

            Assert.True(
                row.Equals(scanned),
                $"seed {seed}: a scan finds {scanned} of {key.ToStringUtf8()} at {ts}, a get {row}"
            );
            return row;
        }

        /// <summary>Sends the client's next request.</summary>
        private void Advance(Txn txn)
        {
            if (txn.Way == Way.OnePhase && txn.Step == 0)
            {
                PrewriteAtOnce(txn);
                return;
            }

            var step = txn.Step++;
            if (txn.Way == Way.Pessimistic && step < txn.Keys.Length)
            {
                txn.IsOver =
                    txn.Locks(txn.Keys[step])
                    && Send<PessimisticLockResponse>(LockOf(txn, txn.Keys[step])).Errors.Count > 0;
                return;
            }

            step -= txn.Way == Way.Pessimistic ? txn.Keys.Length : 0;
            if (txn.Way != Way.OnePhase && step < txn.Keys.Length)
            {
                var response = Send<PrewriteResponse>(PrewriteOf(txn, [txn.Keys[step]]));
                txn.IsOver = response.Errors.Count > 0;
                txn.MinCommitTs =
                    response.MinCommitTs != 0 && txn.MinCommitTs is { } before
                        ? Math.Max(response.MinCommitTs, before)
                        : null;
                if (step == txn.Keys.Length - 1 && !txn.IsOver && txn.MinCommitTs is { } decided)
                    txn.CommittedAt = decided;
                return;
            }

            Commit(txn);
        }

        private void PrewriteAtOnce(Txn txn)
        {
            txn.Step++;
            var response = Send<PrewriteResponse>(PrewriteOf(txn, txn.Keys));
            txn.CommittedAt = response.OnePcCommitTs;
            txn.IsOver = response.Errors.Count > 0 || response.OnePcCommitTs != 0;
        }

        /// <summary>Commits the primary key first, and then all keys in one request.</summary>
        private void Commit(Txn txn)
        {
            var isDecided = txn.CommittedAt != 0;
            if (!isDecided && txn.NextCommitTs == 0)
            {
                // Skips the timestamp after the highest read: another transaction may have committed there,
                // on a key that this one has not locked.
                txn.NextCommitTs = _lastTs += 2;
                return;
            }

            var commitTs = isDecided ? txn.CommittedAt : txn.NextCommitTs;
            txn.NextCommitTs = 0;
            var request = new CommitRequest { StartVersion = txn.StartTs, CommitVersion = commitTs };
            request.Keys.AddRange(isDecided ? txn.Keys : txn.Keys[..1]);
            var error = Send<CommitResponse>(request).Error;
            Assert.True(!isDecided || error is null, $"seed {seed}: {txn.StartTs} was committed, and now: {error}");
            if (error is null)
                txn.CommittedAt = commitTs;
            txn.IsOver = isDecided || (error is not null && error.CommitTsExpired is null);
        }

        private static PessimisticLockRequest LockOf(Txn txn, ByteString key) =>
            new()
            {
                StartVersion = txn.StartTs,
                ForUpdateTs = txn.StartTs,
                LockTtl = 1000,
                PrimaryLock = txn.Keys[0],
                WaitTimeout = -1,
                Mutations =
                {
                    new Mutation { Op = Op.PessimisticLock, Key = key },
                },
            };

        private static PrewriteRequest PrewriteOf(Txn txn, ByteString[] keys)
        {
            var request = new PrewriteRequest
            {
                StartVersion = txn.StartTs,
                PrimaryLock = txn.Keys[0],
                LockTtl = 1000,
                MinCommitTs = txn.StartTs + 1,
                UseAsyncCommit = txn.IsAsync,
                TryOnePc = txn.Way == Way.OnePhase,
                ForUpdateTs = txn.Way == Way.Pessimistic ? txn.StartTs : 0,
                // The limit makes some transactions fall back to two phases, on all keys or on some.
                MaxCommitTs = txn.StartTs % 3 == 0 ? txn.StartTs + 5 : 0,
            };
            if (txn.IsAsync && keys[0].Equals(txn.Keys[0]))
                request.Secondaries.AddRange(txn.Keys[1..]);
            foreach (var key in keys)
            {
                request.Mutations.Add(
                    new Mutation
                    {
                        Op = txn.OpOf(key),
                        Key = key,
                        Value = ByteString.CopyFromUtf8($"{txn.StartTs}"),
                    }
                );
                if (txn.Way != Way.Pessimistic)
                    continue;
                request.PessimisticActions.Add(
                    txn.Locks(key) ? PessimisticAction.DoPessimisticCheck : PessimisticAction.SkipPessimisticCheck
                );
            }

            return request;
        }

        /// <summary>Resolves a lock as a client does whose request has met it.</summary>
        private void Resolve(ByteString regionKey, ulong now)
        {
            using var reader = _region.Read();
            var found = reader.ReadLock(regionKey.Span)!;
            var key = RegionKeys.ToTxnKey(regionKey);
            var isPessimistic = found.Kind == LockKind.Pessimistic;
            var check = new CheckTxnStatusRequest
            {
                PrimaryKey = found.Primary,
                LockTs = found.StartTs,
                CallerStartTs = ++_lastTs,
                CurrentTs = now,
                RollbackIfNotExist = true,
                ResolvingPessimisticLock = isPessimistic,
                VerifyIsPrimary = true,
            };
            var status = Send<CheckTxnStatusResponse>(check);
            if (status.LockTtl != 0 && now != Expired)
            {
                if (status.Action == Protocol.Kvrpcpb.Action.MinCommitTspushed)
                    Observe(key, check.CallerStartTs, new Context { ResolvedLocks = { found.StartTs } });
                return;
            }

            if (status.LockInfo is { UseAsyncCommit: true } primary)
            {
                var commitTs = StatusOf(primary);
                status = new CheckTxnStatusResponse { CommitVersion = commitTs ?? 0 };
                if (commitTs is null)
                    status = Send<CheckTxnStatusResponse>(new CheckTxnStatusRequest(check) { ForceSyncCommit = true });
            }

            Assert.True(status.Error is null && status.LockTtl == 0, $"seed {seed}: {status}");
            if (isPessimistic)
                Send<PessimisticRollbackResponse>(
                    new PessimisticRollbackRequest
                    {
                        StartVersion = found.StartTs,
                        ForUpdateTs = found.ForUpdateTs,
                        Keys = { key },
                    }
                );
            else
                Assert.Null(
                    Send<ResolveLockResponse>(
                        new ResolveLockRequest
                        {
                            StartVersion = found.StartTs,
                            CommitVersion = status.CommitVersion,
                            Keys = { key },
                        }
                    ).Error
                );
        }

        /// <returns>
        /// The commit timestamp of an async commit; 0 if it is rolled back, null if it fell back to two phases.
        /// </returns>
        private ulong? StatusOf(LockInfo primary)
        {
            if (primary.Secondaries.Count == 0)
                return primary.MinCommitTs;
            var response = Send<CheckSecondaryLocksResponse>(
                new CheckSecondaryLocksRequest { StartVersion = primary.LockVersion, Keys = { primary.Secondaries } }
            );
            if (response.Locks.Count < primary.Secondaries.Count)
                return response.CommitTs;
            return response.Locks.All(l => l.UseAsyncCommit)
                ? response.Locks.Max(l => Math.Max(l.MinCommitTs, primary.MinCommitTs))
                : null;
        }

        private T Send<T>(IRegionRequest request)
        {
            _sent.Add(request);
            var (decision, _, refusal) = _region.Execute(request);
            Assert.True(refusal is null, $"seed {seed}: {refusal}");
            return (T)((TxnDecision.Respond)decision!).Response;
        }

        private void Check(Txn txn)
        {
            using var reader = _region.Read();
            foreach (var key in txn.Keys)
            {
                var first = reader.FindTransaction(RegionKeys.FromTxnKey(txn.Keys[0]).Span, txn.StartTs).CommitTs;
                var record = reader.FindTransaction(RegionKeys.FromTxnKey(key).Span, txn.StartTs).CommitTs;
                Assert.True(
                    record == first && (txn.CommittedAt == 0 || txn.CommittedAt == record),
                    $"seed {seed}: {txn} is committed at {first}, on {key.ToStringUtf8()} at {record}"
                );
            }
        }

        /// <summary>Checks that readers find the newest change, whatever hints the records have.</summary>
        private void Check(ByteString key)
        {
            using var reader = _region.Read();
            var changes = new List<CommittedWrite>();
            var regionKey = RegionKeys.FromTxnKey(key).Span;
            for (
                var found = reader.SeekWrite(regionKey, ulong.MaxValue);
                found is { } write;
                found = reader.NextWrite(regionKey)
            )
                if (write.Write.ChangesData)
                    changes.Add(write);
            for (var ts = _safePoint; ts <= _lastTs + 1; ts++)
            {
                var newest = changes.FirstOrDefault(w => w.CommitTs <= ts).Write;
                var value = Read(key, ts).Value;
                Assert.True(
                    Equals(newest?.Kind == WriteKind.Put ? newest.ShortValue : null, value),
                    $"seed {seed}: {key.ToStringUtf8()} at {ts} is {value?.ToStringUtf8()}, "
                        + $"and was written by {newest?.StartTs}"
                );
            }
        }
    }
}
