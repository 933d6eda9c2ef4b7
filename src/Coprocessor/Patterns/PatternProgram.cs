using System.Buffers;
using TiKvActors.Coprocessor.Types;
using static TiKvActors.Coprocessor.Patterns.PatternNode;

namespace TiKvActors.Coprocessor.Patterns;

internal enum OpCode : byte
{
    Accept,

    /// <summary>Consumes one character of a set.</summary>
    Take,

    /// <summary>Branches to two instructions, and prefers the first.</summary>
    Split,

    /// <summary>Continues only if the position fulfils a condition.</summary>
    Assert,

    /// <summary>Writes the position into a slot. Each group has two slots: for its start and its end.</summary>
    Save,
}

/// <param name="Next">The index of the next instruction.</param>
/// <param name="Operand">The second branch of a split, the condition of an assertion, or a slot.</param>
internal readonly record struct Instruction(OpCode OpCode, int Next = 0, int Operand = 0, CharacterSet? Set = null);

/// <summary>
/// A pattern that is compiled into the states of a nondeterministic automaton, by Thompson's construction.
/// </summary>
internal sealed class PatternProgram
{
    public const int MaxInstructions = 1 << 16;

    private const int InstructionBytes = 24;
    private const int SetBytes = 80;
    private const int RangeBytes = 8;

    private readonly List<Instruction> _code = [];
    private readonly EvalContext _context;

    /// <param name="groups">The number of groups whose positions are needed. The whole match is the first.</param>
    /// <exception cref="SqlException">The pattern is invalid.</exception>
    /// <exception cref="UnsupportedRequestException">
    /// The pattern is too large, or has a class that is not implemented.
    /// </exception>
    public PatternProgram(ReadOnlySpan<byte> pattern, PatternFlags flags, int groups, EvalContext context)
    {
        _context = context;
        var parsed = PatternParser.Parse(pattern, flags, context);
        Slots = 2 * Math.Min(groups, parsed.Groups + 1);
        var accept = Add(new Instruction(OpCode.Accept));
        Start = Compile(new Group(parsed.Root, Number: 0), accept);
        Code = [.. _code];
        FirstBytes = FindFirstBytes();
        var sets = Code.Select(instruction => instruction.Set).OfType<CharacterSet>().Distinct();
        // The list can have space for twice as many instructions as the array.
        MemoryBytes =
            3L * InstructionBytes * Code.Length + sets.Sum(set => SetBytes + RangeBytes * (long)set.Ranges.Length);
    }

    public Instruction[] Code { get; }

    public int Start { get; }

    public int Slots { get; }

    /// <summary>
    /// The bytes with which a match can begin anywhere after the start of a string; null if it can be empty there.
    /// </summary>
    public SearchValues<byte>? FirstBytes { get; }

    public long MemoryBytes { get; }

    private int Add(Instruction instruction)
    {
        if (_code.Count == MaxInstructions)
            throw new UnsupportedRequestException(
                $"a regular expression is too large: it has more than {MaxInstructions} states"
            );
        _code.Add(instruction);
        return _code.Count - 1;
    }

    /// <summary>Compiles from back to front, so that each part knows what follows it.</summary>
    /// <returns>The index of the node's first instruction.</returns>
    private int Compile(PatternNode node, int next)
    {
        _context.Allocate(4 * InstructionBytes);
        switch (node)
        {
            case Character character:
                return Add(new Instruction(OpCode.Take, next, Set: character.Set));
            case Anchor anchor:
                return Add(new Instruction(OpCode.Assert, next, (int)anchor.Condition));
            case Sequence sequence:
                for (var i = sequence.Parts.Count - 1; i >= 0; i--)
                    next = Compile(sequence.Parts[i], next);
                return next;
            case Choice choice:
                var rest = Compile(choice.Parts[^1], next);
                for (var i = choice.Parts.Count - 2; i >= 0; i--)
                    rest = Add(new Instruction(OpCode.Split, Compile(choice.Parts[i], next), rest));
                return rest;
            case Group group when 2 * group.Number < Slots:
                var end = Add(new Instruction(OpCode.Save, next, 2 * group.Number + 1));
                return Add(new Instruction(OpCode.Save, Compile(group.Body, end), 2 * group.Number));
            case Group group:
                return Compile(group.Body, next);
            default:
                return CompileRepeat((Repeat)node, next);
        }
    }

    private int CompileRepeat(Repeat repeat, int next)
    {
        var start = next;
        var required = repeat.Min;
        if (repeat.Max is { } max)
        {
            for (var i = repeat.Min; i < max; i++)
                start = Add(Branch(repeat, Compile(repeat.Body, start), next));
        }
        else
        {
            start = CompileLoop(repeat, next);
            required--;
        }

        for (var i = 0; i < required; i++)
            start = Compile(repeat.Body, start);
        return start;
    }

    /// <summary>
    /// Compiles <c>x*</c>, or the last <c>x+</c> of a repetition. The shapes are those that Go chooses, because they
    /// decide which match is found if x can be empty.
    /// </summary>
    private int CompileLoop(Repeat repeat, int next)
    {
        var isOptional = repeat.Min == 0;
        if (
            repeat.Body is Repeat { Max: null } inner
            && inner.IsLazy == repeat.IsLazy
            && inner.Min == (isOptional ? 0 : 1)
        )
            return Compile(inner, next);
        var loop = Add(default);
        var body = Compile(repeat.Body, loop);
        _code[loop] = Branch(repeat, body, next);
        if (!isOptional)
            return body;
        return repeat.Body.CanBeEmpty ? Add(Branch(repeat, body, next)) : loop;
    }

    private static Instruction Branch(Repeat repeat, int again, int done) =>
        repeat.IsLazy ? new(OpCode.Split, done, again) : new(OpCode.Split, again, done);

    private SearchValues<byte>? FindFirstBytes()
    {
        var ascii = UInt128.Zero;
        var hasOthers = false;
        var visited = new bool[Code.Length];
        var pending = new Stack<int>([Start]);
        while (pending.TryPop(out var index))
        {
            if (visited[index])
                continue;
            visited[index] = true;
            var instruction = Code[index];
            switch (instruction.OpCode)
            {
                case OpCode.Accept:
                    return null;
                case OpCode.Take:
                    ascii |= instruction.Set!.Ascii;
                    hasOthers |= instruction.Set.Ranges is [.., { Last: >= CharacterSet.AsciiCount }];
                    break;
                case OpCode.Split:
                    pending.Push(instruction.Next);
                    pending.Push(instruction.Operand);
                    break;
                case OpCode.Assert when instruction.Operand == (int)Anchors.TextStart:
                    break;
                default:
                    pending.Push(instruction.Next);
                    break;
            }
        }

        // The list has either all bytes beyond ASCII or none of them, so a search never stops within a character.
        var bytes = new List<byte>();
        for (var value = 0; value <= byte.MaxValue; value++)
        {
            if (value < CharacterSet.AsciiCount ? (ascii >> value & 1) != 0 : hasOthers)
                bytes.Add((byte)value);
        }

        return SearchValues.Create([.. bytes]);
    }
}
