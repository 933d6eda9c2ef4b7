using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Patterns;

/// <summary>
/// Finds the matches of a pattern by following all its states in parallel (the Pike VM; see Cox, "Regular Expression
/// Matching: the Virtual Machine Approach"). Its memory is fixed, and it charges each visited state to the request's
/// budget. Not thread-safe.
/// </summary>
/// <remarks>
/// The matcher finds the leftmost match. If several begin there, the order of the pattern's alternatives and the greed
/// of its repetitions decide. An invalid byte counts as U+FFFD.
/// </remarks>
internal sealed class PatternMatcher
{
    /// <summary>The work of visiting a state. It takes about as long as several steps of other functions.</summary>
    private const int StateWork = 2;

    private const int Unset = -1;

    private static readonly CharacterSet _word = CharacterClasses.FindPerl('w')!;

    private readonly PatternProgram _program;
    private readonly EvalContext _context;

    /// <summary>The slots of the path that <see cref="Follow"/> is on.</summary>
    private readonly int[] _path;

    /// <summary>The start and end offsets of the last match's groups.</summary>
    private readonly int[] _found;

    /// <summary>The backtracking stack of <see cref="Follow"/>. Each state adds at most one entry.</summary>
    private readonly BacktrackEntry[] _detours;

    private StateList _current;
    private StateList _next;

    public PatternMatcher(PatternProgram program, EvalContext context)
    {
        var states = program.Code.Length;
        var ownBytes = (long)states * sizeof(int) * (2 * (program.Slots + 2) + 2);
        context.Allocate(ownBytes);
        MemoryBytes = program.MemoryBytes + ownBytes;
        _program = program;
        _context = context;
        _path = new int[program.Slots];
        _found = new int[program.Slots];
        _detours = new BacktrackEntry[states];
        _current = new StateList(states, program.Slots);
        _next = new StateList(states, program.Slots);
    }

    public long MemoryBytes { get; }

    public bool IsMatch(ReadOnlySpan<byte> text) => Find(text, position: 0);

    /// <summary>
    /// Returns the matches that don't overlap. TiDB and TiKV omit an empty match right after another match. MySQL
    /// doesn't.
    /// </summary>
    public IEnumerable<Range> FindAll(ReadOnlyMemory<byte> text)
    {
        var position = 0;
        var previousEnd = Unset;
        while (position <= text.Length && Find(text.Span, position))
        {
            var start = _found[0];
            var end = _found[1];
            if (end != previousEnd)
                yield return start..end;
            previousEnd = end;
            position = end > start ? end : end + Math.Max(1, Utf8Text.OffsetOf(text.Span[end..], 1));
        }
    }

    /// <returns>
    /// The bytes that a group has in the last match; null if there is no such group, or it took no part.
    /// </returns>
    public Range? FindGroup(int number)
    {
        if (2 * number >= _found.Length || _found[2 * number] == Unset)
            return null;
        return _found[2 * number].._found[2 * number + 1];
    }

    private static Anchors AnchorsAt(ReadOnlySpan<byte> text, int position)
    {
        var isStart = position == 0;
        var isEnd = position == text.Length;
        var before = isStart ? '\n' : (char)text[position - 1];
        var after = isEnd ? '\n' : (char)text[position];
        var anchors = _word.Contains(before) == _word.Contains(after) ? Anchors.NoWordBoundary : Anchors.WordBoundary;
        anchors |= isStart ? Anchors.TextStart : Anchors.None;
        anchors |= isEnd ? Anchors.TextEnd : Anchors.None;
        anchors |= before == '\n' ? Anchors.LineStart : Anchors.None;
        anchors |= after == '\n' ? Anchors.LineEnd : Anchors.None;
        return anchors;
    }

    private bool Find(ReadOnlySpan<byte> text, int position)
    {
        var isFound = false;
        _current.Clear();
        while (true)
        {
            if (!isFound)
            {
                if (_current.Count == 0 && !TrySkipToStart(text, ref position))
                    return false;
                // A match that begins here has the lowest priority.
                _path.AsSpan().Fill(Unset);
                Follow(_current, _program.Start, text, position);
            }

            _context.Spend((_current.Count + 1L) * (StateWork + _program.Slots / 4));
            var rest = text[position..];
            var character = rest.IsEmpty ? Unset : Utf8Text.Take(ref rest);
            position = text.Length - rest.Length;
            isFound |= Step(character, text, position);
            if (character == Unset || (isFound && (_current.Count == 0 || _program.Slots == 0)))
            {
                _context.Spend(StateWork * (long)_current.Count);
                return isFound;
            }
        }
    }

    /// <summary>Moves on to the next position at which a match could begin.</summary>
    /// <returns>False if there is none.</returns>
    private bool TrySkipToStart(ReadOnlySpan<byte> text, ref int position)
    {
        if (position == 0 || _program.FirstBytes is not { } firstBytes)
            return true;
        var distance = text[position..].IndexOfAny(firstBytes);
        _context.Spend(distance < 0 ? text.Length - position : distance);
        position += Math.Max(distance, 0);
        return distance >= 0;
    }

    /// <summary>Advances the current states by one character, in the order of their priority.</summary>
    /// <param name="character"><see cref="Unset"/> at the end of the text.</param>
    /// <param name="position">The position after the character.</param>
    /// <returns>True if a match ends before the character. The states with a lower priority are then dropped.</returns>
    private bool Step(int character, ReadOnlySpan<byte> text, int position)
    {
        var isAccepted = false;
        _next.Clear();
        for (var i = 0; i < _current.Count && !isAccepted; i++)
        {
            ref readonly var instruction = ref _program.Code[_current[i]];
            if (instruction.OpCode == OpCode.Accept)
            {
                _current.SlotsAt(i).CopyTo(_found);
                isAccepted = true;
            }
            else if (instruction.Set is { } set && character != Unset && set.Contains(character))
            {
                _current.SlotsAt(i).CopyTo(_path);
                Follow(_next, instruction.Next, text, position);
            }
        }

        (_current, _next) = (_next, _current);
        return isAccepted;
    }

    /// <summary>Adds a state to a list, and all states that it leads to without taking a character.</summary>
    private void Follow(StateList states, int state, ReadOnlySpan<byte> text, int position)
    {
        var detours = 0;
        while (true)
        {
            if (states.TryAdd(state))
            {
                ref readonly var instruction = ref _program.Code[state];
                state = instruction.Next;
                switch (instruction.OpCode)
                {
                    case OpCode.Split:
                        _detours[detours++] = new BacktrackEntry(Slot: Unset, instruction.Operand);
                        continue;
                    case OpCode.Save:
                        _detours[detours++] = new BacktrackEntry(instruction.Operand, _path[instruction.Operand]);
                        _path[instruction.Operand] = position;
                        continue;
                    case OpCode.Assert when AnchorsAt(text, position).HasFlag((Anchors)instruction.Operand):
                        continue;
                    case OpCode.Take or OpCode.Accept:
                        _path.AsSpan().CopyTo(states.SlotsAt(states.Count - 1));
                        break;
                }
            }

            // This path has ended. Go back to the last split, and undo what was saved since.
            for (; detours > 0 && _detours[detours - 1] is { Slot: not Unset } saved; detours--)
                _path[saved.Slot] = saved.Value;
            if (detours == 0)
                return;
            detours--;
            state = _detours[detours].Value;
        }
    }

    /// <summary>The former value of a slot or, without a slot, the second state of a split.</summary>
    private readonly record struct BacktrackEntry(int Slot, int Value);

    /// <summary>
    /// States with their slots, in the order in which they were added. Clearing it takes constant time.
    /// </summary>
    private sealed class StateList(int capacity, int slots)
    {
        private readonly int[] _states = new int[capacity];
        private readonly int[] _indexes = new int[capacity];
        private readonly int[] _slots = new int[capacity * slots];

        public int Count { get; private set; }

        public int this[int index] => _states[index];

        public Span<int> SlotsAt(int index) => _slots.AsSpan(index * slots, slots);

        public void Clear() => Count = 0;

        /// <returns>False if the list already has the state.</returns>
        public bool TryAdd(int state)
        {
            var index = _indexes[state];
            if (index < Count && _states[index] == state)
                return false;
            _indexes[state] = Count;
            _states[Count] = state;
            Count++;
            return true;
        }
    }
}
