namespace TiKvActors.Stress.Check;

/// <summary>The result of a check.</summary>
internal enum RegisterVerdict
{
    Linearizable,
    NotLinearizable,

    /// <summary>There are too many possible orders to decide.</summary>
    Undecided,
}

/// <param name="FailedAt">
/// If not linearizable, the index of the operation at whose completion no order was left. Everything that completed
/// before it can be explained.
/// </param>
internal readonly record struct RegisterResult(RegisterVerdict Verdict, int FailedAt = -1);

/// <summary>
/// Checks whether operations on one register, absent at first, are linearizable. They are if there is an order of their
/// effects, each within the time of its operation, in which every read and swap finds the value that it did find. Pure.
/// </summary>
/// <remarks>
/// The search is Wing and Gong's with Lowe's two improvements: operations are put into order no earlier than a
/// completion requires it, and equal configurations are searched only once. A configuration is the register's value
/// together with the open operations that have taken place. Four rules keep the number of configurations small:
/// <list type="bullet">
/// <item>A read takes place as soon as its value is there.</item>
/// <item>An uncertain write whose value was never found has not taken place.</item>
/// <item>
/// A write may have been overwritten immediately by another that took place while it was open. That needs no
/// configuration of its own.
/// </item>
/// <item>
/// A write whose readers are all still open takes place, together with them, right before the next write that does.
/// </item>
/// </list>
/// </remarks>
internal static class RegisterChecker
{
    private const int DefaultMaxConfigurations = 50_000;

    /// <param name="maxConfigurations">
    /// The limit at any one moment. Beyond it the decision is <see cref="RegisterVerdict.Undecided"/>.
    /// </param>
    public static RegisterResult Check(
        IReadOnlyList<RegisterOperation> operations,
        int maxConfigurations = DefaultMaxConfigurations
    ) => new Search(operations, maxConfigurations).Run();

    /// <param name="BlindAt">The event at which the last write took place; -1 if none has.</param>
    /// <param name="Taken">The open operations that have taken place, ascending.</param>
    private sealed record Configuration(int Value, int BlindAt, int[] Taken)
    {
        public bool Has(int operation) => Array.BinarySearch(Taken, operation) >= 0;

        public Configuration With(int operation) => this with { Taken = [.. Taken.Append(operation).Order()] };

        public Configuration Without(int operation) => this with { Taken = [.. Taken.Where(o => o != operation)] };

        public bool Equals(Configuration? other) =>
            other is not null
            && Value == other.Value
            && BlindAt == other.BlindAt
            && Taken.AsSpan().SequenceEqual(other.Taken);

        public override int GetHashCode()
        {
            var hash = new HashCode();
            hash.Add(Value);
            hash.Add(BlindAt);
            foreach (var operation in Taken)
                hash.Add(operation);
            return hash.ToHashCode();
        }
    }

    private readonly record struct Step(
        RegisterAction Action,
        int Found,
        int Value,
        bool IsCertain,
        bool IsOpenForEver
    );

    private readonly record struct Event(long Time, bool IsCompletion, int Operation) : IComparable<Event>
    {
        /// <summary>
        /// Sorts invocations before completions at the same time: such operations may have overlapped.
        /// </summary>
        public int CompareTo(Event other) =>
            (Time, IsCompletion, Operation).CompareTo((other.Time, other.IsCompletion, other.Operation));
    }

    private sealed class Search
    {
        private readonly Step[] _steps;
        private readonly List<Event> _events = [];
        private readonly int[] _invokedAt;

        /// <summary>
        /// The last event at which an operation completed that found the value, by value; -1 if the value was never
        /// found.
        /// </summary>
        private readonly int[] _lastFoundAt;

        /// <summary>
        /// The number of reads that find a value, by value. -1 if a swap finds it too, or if not exactly one write
        /// makes it.
        /// </summary>
        private readonly int[] _readers;

        /// <summary>The number of open reads that find a value, by value.</summary>
        private readonly int[] _openReaders;
        private readonly List<int> _openWrites = [];
        private readonly List<int> _openReads = [];
        private readonly int _maxConfigurations;
        private HashSet<Configuration> _configurations = [new Configuration(0, -1, [])];

        public Search(IReadOnlyList<RegisterOperation> operations, int maxConfigurations)
        {
            _maxConfigurations = maxConfigurations;
            var values = new Dictionary<string, int>(StringComparer.Ordinal);
            int Number(string? value)
            {
                if (value is null)
                    return 0;
                if (values.TryGetValue(value, out var known))
                    return known;
                return values[value] = values.Count + 1;
            }
            _steps =
            [
                .. operations.Select(o => new Step(
                    o.Action,
                    Number(o.Found),
                    Number(o.Value),
                    o.IsCertain,
                    o.Completed == RegisterOperation.Never
                )),
            ];
            var found = _steps.Where(s => s.Action != RegisterAction.Write).Select(s => s.Found).ToHashSet();
            for (var i = 0; i < _steps.Length; i++)
            {
                if (
                    !_steps[i].IsCertain
                    && (_steps[i].Action == RegisterAction.Read || !found.Contains(_steps[i].Value))
                )
                    continue;
                _events.Add(new Event(operations[i].Invoked, false, i));
                if (operations[i].Completed != RegisterOperation.Never)
                    _events.Add(new Event(operations[i].Completed, true, i));
            }

            _events.Sort();
            _invokedAt = new int[_steps.Length];
            _lastFoundAt = new int[values.Count + 1];
            Array.Fill(_lastFoundAt, -1);
            _openReaders = new int[values.Count + 1];
            _readers = CountReaders(values.Count + 1);
            for (var at = 0; at < _events.Count; at++)
            {
                if (!_events[at].IsCompletion)
                    _invokedAt[_events[at].Operation] = at;
                var step = _steps[_events[at].Operation];
                if (step.Action != RegisterAction.Write)
                    _lastFoundAt[step.Found] = step.IsOpenForEver
                        ? int.MaxValue
                        : Math.Max(_lastFoundAt[step.Found], at);
            }
        }

        public RegisterResult Run()
        {
            for (var at = 0; at < _events.Count; at++)
            {
                var operation = _events[at].Operation;
                if (!_events[at].IsCompletion)
                {
                    Begin(operation);
                    continue;
                }

                var next = new HashSet<Configuration>();
                foreach (var configuration in _configurations)
                {
                    Complete(configuration, operation, at, next);
                    if (next.Count > _maxConfigurations)
                        return new RegisterResult(RegisterVerdict.Undecided);
                }

                if (next.Count == 0)
                    return new RegisterResult(RegisterVerdict.NotLinearizable, operation);
                End(operation);
                _configurations = WithoutDominated(next);
            }

            return new RegisterResult(RegisterVerdict.Linearizable);
        }

        private int[] CountReaders(int values)
        {
            var readers = new int[values];
            var makers = new int[values];
            foreach (var step in _steps)
            {
                if (step.Action != RegisterAction.Read)
                    makers[step.Value]++;
                if (step.Action == RegisterAction.Read)
                    readers[step.Found]++;
                else if (step.Action == RegisterAction.Swap)
                    makers[step.Found] += 2;
            }

            for (var value = 0; value < values; value++)
                if (makers[value] != 1 || value == 0)
                    readers[value] = -1;
            return readers;
        }

        private void Begin(int operation)
        {
            if (_steps[operation].Action != RegisterAction.Read)
            {
                _openWrites.Add(operation);
                return;
            }

            _openReads.Add(operation);
            _openReaders[_steps[operation].Found]++;
            _configurations =
            [
                .. _configurations.Select(c => c.Value == _steps[operation].Found ? c.With(operation) : c),
            ];
        }

        private void End(int operation)
        {
            if (!_openReads.Remove(operation))
                _openWrites.Remove(operation);
            else
                _openReaders[_steps[operation].Found]--;
        }

        private void Complete(Configuration configuration, int operation, int at, HashSet<Configuration> next)
        {
            var step = _steps[operation];
            if (configuration.Has(operation))
            {
                next.Add(configuration.Without(operation));
                return;
            }

            // The write need not have taken place, or another write overwrote it immediately. That it took place now
            // matters only if its value is found later.
            if (
                !step.IsCertain
                || (step.Action == RegisterAction.Write && configuration.BlindAt >= _invokedAt[operation])
            )
            {
                next.Add(configuration);
                if (_lastFoundAt[step.Value] < at)
                    return;
            }

            PutIntoOrder(configuration, operation, at, next);
        }

        /// <summary>Adds all ways in which open operations can take place until the given one has.</summary>
        private void PutIntoOrder(Configuration from, int until, int at, HashSet<Configuration> next)
        {
            var seen = new HashSet<(Configuration, bool)>();
            var toDo = new Stack<(Configuration Configuration, bool IsUnseenWrite)>([(from, false)]);
            while (toDo.TryPop(out var now) && next.Count <= _maxConfigurations)
            {
                var triedForEver = new HashSet<Step>();
                foreach (var operation in _openWrites)
                {
                    var step = _steps[operation];
                    if (
                        now.Configuration.Has(operation)
                        || (step.Action == RegisterAction.Swap && now.Configuration.Value != step.Found)
                    )
                        continue;
                    // A write that is overwritten before any operation has found its value need not be in the order:
                    // see Complete.
                    if (step.Action == RegisterAction.Write && now.IsUnseenWrite)
                        continue;
                    // Of several equal operations that never complete, trying the first is enough.
                    if (step.IsOpenForEver && !triedForEver.Add(step))
                        continue;
                    var (after, isSeen) = TakePlace(now.Configuration, operation, at);
                    if (after.Has(until))
                        next.Add(after.Without(until));
                    else if (seen.Add((after, step.Action == RegisterAction.Write && !isSeen)))
                        toDo.Push((after, step.Action == RegisterAction.Write && !isSeen));
                }
            }
        }

        private (Configuration After, bool IsSeen) TakePlace(Configuration configuration, int operation, int at)
        {
            var step = _steps[operation];
            var taken = new List<int>(configuration.Taken) { operation };
            if (step.Action == RegisterAction.Write)
                taken.AddRange(
                    _openWrites.Where(w => w != operation && IsOpenWithItsReaders(_steps[w]) && !configuration.Has(w))
                );
            var overwritten = taken.Skip(configuration.Taken.Length + 1).Select(w => _steps[w].Value).ToHashSet();
            if (overwritten.Count > 0)
                taken.AddRange(
                    _openReads.Where(r => overwritten.Contains(_steps[r].Found) && _steps[r].Found != step.Value)
                );
            var before = taken.Count;
            taken.AddRange(_openReads.Where(r => _steps[r].Found == step.Value && !configuration.Has(r)));
            var isSeen = taken.Count > before;
            taken.Sort();
            return (
                new Configuration(
                    step.Value,
                    step.Action == RegisterAction.Write ? at : configuration.BlindAt,
                    [.. taken]
                ),
                isSeen
            );
        }

        private bool IsOpenWithItsReaders(Step step) =>
            step.Action == RegisterAction.Write
            && _readers[step.Value] > 0
            && _readers[step.Value] == _openReaders[step.Value];

        /// <summary>
        /// Removes configurations from which nothing can be reached that another one can't reach too.
        /// </summary>
        private HashSet<Configuration> WithoutDominated(HashSet<Configuration> all)
        {
            if (all.Count is 1 or > 2_000)
                return all;
            var kept = new HashSet<Configuration>();
            foreach (
                var alike in all.GroupBy(c => (c.Value, string.Join(',', c.Taken.Where(o => !_steps[o].IsOpenForEver))))
            )
            {
                var list = alike.OrderBy(c => c.Taken.Length).ThenByDescending(c => c.BlindAt).ToList();
                foreach (var candidate in list)
                {
                    if (
                        !list.Any(other =>
                            other != candidate
                            && kept.Contains(other)
                            && other.BlindAt >= candidate.BlindAt
                            && other.Taken.All(candidate.Has)
                        )
                    )
                        kept.Add(candidate);
                }
            }

            return kept;
        }
    }
}
