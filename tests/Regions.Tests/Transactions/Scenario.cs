using System.Globalization;
using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Tests.Transactions;

/// <summary>
/// Executes the commands of the golden files on one region in memory. A timestamp is a number, <c>100ms</c> (only the
/// physical part), <c>100ms+5</c> or <c>max</c>. Values without '=' must be in the order shown.
/// <code>
/// prewrite START MUTATION... [primary=KEY] [ttl=MS] [size=N] [min-commit=TS] [for-update=TS] [actions=(1,0,2)] [expected=(INDEX:TS)]
///          [assertions=Fast|Strict] [async] [secondaries=(b,c)] [1pc] [max-commit=TS] [retry]
///     MUTATION: put KEY VALUE | insert KEY VALUE | delete KEY | lock KEY | absent KEY | many N
///     Each may be followed by exist, not-exist, if-absent, if VALUE or if-prefix VALUE.
/// commit START COMMIT KEY...              rollback START KEY...               cleanup START KEY [now=TS]
/// lock START FOR_UPDATE KEY... [primary=KEY] [ttl=MS] [min-commit=TS] [wait=MS] [values] [existence] [only-if-exists] [not-exist] [force]
/// unlock START FOR_UPDATE [KEY...]        heartbeat START KEY TTL             check-secondaries START KEY...
/// check START KEY [caller=TS] [now=TS] [rollback] [force-sync] [pessimistic] [verify]
/// resolve START COMMIT [KEY...]           resolve-many START:COMMIT...        gc SAFE_POINT [page] [from=KEY]
/// prepare-flashback START VERSION         flashback START COMMIT VERSION [steps=N]
/// read TS                                 reads at this timestamp; with 'unknown', the highest read timestamp becomes unknown
/// dump [KEY...]                           prints all records; with 'count', only their numbers
/// </code>
/// </summary>
internal sealed class Scenario
{
    private const int PhysicalShift = 18;

    private readonly TestRegion _region = new();
    private List<string> _arguments = [];
    private Dictionary<string, string> _options = [];

    public string Execute(string line)
    {
        var words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        _options = words
            .Skip(1)
            .Where(w => w.Contains('='))
            .Select(w => w.Split('=', 2))
            .ToDictionary(w => w[0], w => w[1].Trim('(', ')'));
        _arguments = [.. words.Skip(1).Where(w => !w.Contains('='))];
        switch (words[0])
        {
            case "read":
                _region.HighestReadTs =
                    _arguments[0] == "unknown" ? null : Math.Max(_region.HighestReadTs ?? 0, Timestamp(0));
                return "";
            case "dump":
                return Dump();
            default:
                return Run(
                    words[0] switch
                    {
                        "prewrite" => Prewrite(),
                        "commit" => new CommitRequest
                        {
                            StartVersion = Timestamp(0),
                            CommitVersion = Timestamp(1),
                            Keys = { KeysFrom(2) },
                        },
                        "rollback" => new BatchRollbackRequest { StartVersion = Timestamp(0), Keys = { KeysFrom(1) } },
                        "cleanup" => new CleanupRequest
                        {
                            StartVersion = Timestamp(0),
                            Key = Bytes(_arguments[1]),
                            CurrentTs = Timestamp("now"),
                        },
                        "lock" => Lock(),
                        "unlock" => new PessimisticRollbackRequest
                        {
                            StartVersion = Timestamp(0),
                            ForUpdateTs = Timestamp(1),
                            Keys = { KeysFrom(2) },
                        },
                        "heartbeat" => new TxnHeartBeatRequest
                        {
                            StartVersion = Timestamp(0),
                            PrimaryLock = Bytes(_arguments[1]),
                            AdviseLockTtl = Number(_arguments[2]),
                        },
                        "check" => Check(),
                        "check-secondaries" => new CheckSecondaryLocksRequest
                        {
                            StartVersion = Timestamp(0),
                            Keys = { KeysFrom(1) },
                        },
                        "resolve" => new ResolveLockRequest
                        {
                            StartVersion = Timestamp(0),
                            CommitVersion = Timestamp(1),
                            Keys = { KeysFrom(2) },
                        },
                        "resolve-many" => new ResolveLockRequest
                        {
                            TxnInfos = { _arguments.Select(a => a.Split(':')).Select(OutcomeOf) },
                        },
                        "prepare-flashback" => new PrepareFlashbackToVersionRequest
                        {
                            StartTs = Timestamp(0),
                            Version = Timestamp(1),
                        },
                        "flashback" => new FlashbackToVersionRequest
                        {
                            StartTs = Timestamp(0),
                            CommitTs = Timestamp(1),
                            Version = Timestamp(2),
                        },
                        "gc" => new GCRequest
                        {
                            OnePage = Take("page"),
                            SafePoint = Timestamp(0),
                            StartKey = _options.TryGetValue("from", out var from)
                                ? RegionKeys.FromTxnKey(Bytes(from))
                                : ByteString.Empty,
                        },
                        _ => throw new InvalidOperationException($"unknown command: {words[0]}"),
                    }
                );
        }
    }

    private PrewriteRequest Prewrite()
    {
        var request = new PrewriteRequest
        {
            Context = new Context { IsRetryRequest = Take("retry") },
            StartVersion = Timestamp(0),
            LockTtl = Option("ttl", 3000),
            TxnSize = Option("size", 0),
            MinCommitTs = Timestamp("min-commit"),
            ForUpdateTs = Timestamp("for-update"),
            MaxCommitTs = Timestamp("max-commit"),
            UseAsyncCommit = Take("async"),
            TryOnePc = Take("1pc"),
            SkipConstraintCheck = Take("skip-checks"),
            AssertionLevel = Enum.Parse<AssertionLevel>(_options.GetValueOrDefault("assertions", "Off")),
            Secondaries = { List("secondaries").Select(Bytes) },
            PessimisticActions = { List("actions").Select(a => (PrewriteRequest.Types.PessimisticAction)Number(a)) },
        };
        foreach (var constraint in List("expected").Select(c => c.Split(':')))
        {
            request.ForUpdateTsConstraints.Add(
                new PrewriteRequest.Types.ForUpdateTSConstraint
                {
                    Index = (uint)Number(constraint[0]),
                    ExpectedForUpdateTs = ParseTimestamp(constraint[1]),
                }
            );
        }

        for (var i = 1; i < _arguments.Count; )
            AddMutation(request, ref i);
        request.PrimaryLock = Bytes(
            _options.GetValueOrDefault("primary", request.Mutations.FirstOrDefault()?.Key.ToStringUtf8() ?? "")
        );
        return request;
    }

    private void AddMutation(PrewriteRequest request, ref int i)
    {
        switch (_arguments[i++])
        {
            case "exist":
                request.Mutations[^1].Assertion = Assertion.Exist;
                break;
            case "not-exist":
                request.Mutations[^1].Assertion = Assertion.NotExist;
                break;
            case "if-absent":
                request.Mutations[^1].Condition = new();
                break;
            case "if" or "if-prefix":
                request.Mutations[^1].Condition = new()
                {
                    Value = Bytes(_arguments[i]),
                    IsPrefix = _arguments[i - 1] != "if",
                };
                i++;
                break;
            case "put":
                AddMutation(request, Op.Put, ref i, hasValue: true);
                break;
            case "insert":
                AddMutation(request, Op.Insert, ref i, hasValue: true);
                break;
            case "delete":
                AddMutation(request, Op.Del, ref i);
                break;
            case "lock":
                AddMutation(request, Op.Lock, ref i);
                break;
            case "absent":
                AddMutation(request, Op.CheckNotExists, ref i);
                break;
            case "many":
                for (var n = 0; n < int.Parse(_arguments[i], CultureInfo.InvariantCulture); n++)
                    request.Mutations.Add(
                        new Mutation
                        {
                            Op = Op.Put,
                            Key = Bytes($"k{n:d4}"),
                            Value = Bytes($"v{n}"),
                        }
                    );
                i++;
                break;
            default:
                throw new InvalidOperationException($"no mutation: {_arguments[i - 1]}");
        }
    }

    private void AddMutation(PrewriteRequest request, Op op, ref int i, bool hasValue = false)
    {
        var mutation = new Mutation { Op = op, Key = Bytes(_arguments[i++]) };
        if (hasValue)
            mutation.Value = Bytes(_arguments[i++]);
        request.Mutations.Add(mutation);
    }

    private PessimisticLockRequest Lock()
    {
        var mustNotExist = Take("not-exist");
        var request = new PessimisticLockRequest
        {
            ReturnValues = Take("values"),
            CheckExistence = Take("existence"),
            LockOnlyIfExists = Take("only-if-exists"),
            WakeUpMode = Take("force")
                ? PessimisticLockWakeUpMode.WakeUpModeForceLock
                : PessimisticLockWakeUpMode.WakeUpModeNormal,
            StartVersion = Timestamp(0),
            ForUpdateTs = Timestamp(1),
            LockTtl = Option("ttl", 3000),
            MinCommitTs = Timestamp("min-commit"),
            WaitTimeout = long.Parse(_options.GetValueOrDefault("wait", "-1"), CultureInfo.InvariantCulture),
        };
        foreach (var key in KeysFrom(2))
        {
            request.Mutations.Add(
                new Mutation
                {
                    Op = Op.PessimisticLock,
                    Key = key,
                    Assertion = mustNotExist ? Assertion.NotExist : Assertion.None,
                }
            );
        }

        request.PrimaryLock = Bytes(_options.GetValueOrDefault("primary", request.Mutations[0].Key.ToStringUtf8()));
        return request;
    }

    private CheckTxnStatusRequest Check() =>
        new()
        {
            RollbackIfNotExist = Take("rollback"),
            ForceSyncCommit = Take("force-sync"),
            ResolvingPessimisticLock = Take("pessimistic"),
            VerifyIsPrimary = Take("verify"),
            LockTs = Timestamp(0),
            PrimaryKey = Bytes(_arguments[1]),
            CallerStartTs = Timestamp("caller"),
            CurrentTs = Timestamp("now"),
        };

    private static TxnInfo OutcomeOf(string[] pair) =>
        new() { Txn = ParseTimestamp(pair[0]), Status = ParseTimestamp(pair[1]) };

    private string Run(IRegionRequest message)
    {
        var (decision, steps, refusal) = _region.Execute(message, (int)Option("steps", int.MaxValue));
        if (refusal is not null)
            return $"refused: {refusal}\n";
        var output = new StringBuilder(steps > 1 ? $"{steps} steps\n" : "");
        if (decision is TxnDecision.WaitForLock wait)
        {
            output
                .Append(CultureInfo.InvariantCulture, $"{wait.StartTs} waits for {wait.Lock.StartTs} on ")
                .Append(RecordText.OfRegionKey(wait.Key.Span))
                .Append(wait.Timeout is { } limit ? $" for {limit.TotalMilliseconds} ms" : "")
                .Append(", else:\n")
                .Append(RecordText.Of(wait.Refusal));
            return output.ToString();
        }

        if (decision is TxnDecision.Next)
            return "given up\n";
        var response = (TxnDecision.Respond)decision!;
        output.Append(RecordText.Of(response.Response));
        if (response.AsyncCommitTs != 0)
            output.Append($"sealed at {RecordText.OfTimestamp(response.AsyncCommitTs)}\n");
        return output.ToString();
    }

    private string Dump()
    {
        var state = _region.State;
        if (_arguments is ["count"])
            return $"{state.Lock.All.Length} locks, {state.Write.All.Length} write records, "
                + $"{state.Default.All.Length} long values\n";
        var output = new StringBuilder();
        foreach (var family in (ColumnFamily[])[ColumnFamily.Lock, ColumnFamily.Write, ColumnFamily.Default])
        {
            foreach (var row in state[family].All)
            {
                var text = RecordText.OfRow(family, row.Key.Span, row.Value);
                if (_arguments.Count == 0 || _arguments.Any(a => text.StartsWith($"{a} ", StringComparison.Ordinal)))
                    output.Append(text);
            }
        }

        return output.Length == 0 ? "nothing\n" : output.ToString();
    }

    /// <summary>Removes a word from the arguments, and returns whether it was there.</summary>
    private bool Take(string word) => _arguments.Remove(word);

    private IEnumerable<ByteString> KeysFrom(int index) => _arguments.Skip(index).Select(Bytes);

    private IEnumerable<string> List(string name) => _options.TryGetValue(name, out var list) ? list.Split(',') : [];

    private ulong Option(string name, ulong otherwise) =>
        _options.TryGetValue(name, out var value) ? Number(value) : otherwise;

    private ulong Timestamp(int index) => ParseTimestamp(_arguments[index]);

    private ulong Timestamp(string option) => _options.TryGetValue(option, out var value) ? ParseTimestamp(value) : 0;

    private static ulong Number(string text) => ulong.Parse(text, CultureInfo.InvariantCulture);

    private static ulong ParseTimestamp(string text)
    {
        if (text == "max")
            return ulong.MaxValue;
        var parts = text.Split("ms");
        return parts.Length == 1
            ? Number(text)
            : (Number(parts[0]) << PhysicalShift) + (parts[1].Length == 0 ? 0 : Number(parts[1][1..]));
    }

    /// <summary>Parses a key or value: <c>x*300</c> repeats the x 300 times, and <c>''</c> is empty.</summary>
    private static ByteString Bytes(string text) =>
        text.Split('*') is [var chunk, var times]
            ? ByteString.CopyFromUtf8(
                string.Concat(Enumerable.Repeat(chunk, int.Parse(times, CultureInfo.InvariantCulture)))
            )
            : ByteString.CopyFromUtf8(text == "''" ? "" : text);
}
