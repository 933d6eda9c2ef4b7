using System.IO.Hashing;
using System.Runtime.InteropServices;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// An inverted index of the elements of a JSON array. A term is the hash of a nested value and of the keys that lead to
/// it. An element can contain a value only if it has all of the value's terms. Compare PostgreSQL's jsonb_path_ops.
/// </summary>
internal sealed class JsonArrayIndex
{
    /// <summary>The work of hashing a term, and of sorting or searching for it.</summary>
    private const int TermSteps = 3 * Json.MemberSteps;

    private readonly Json _array;
    private readonly bool _hasLargeDoubles;
    private readonly EvalContext _context;

    /// <summary>Sorted by term.</summary>
    private readonly List<(int Term, int Element)> _postings;

    /// <param name="hasLargeDoubles">True if the array or a value to find has a large double.</param>
    public JsonArrayIndex(Json array, bool hasLargeDoubles, EvalContext context)
    {
        _array = array;
        _hasLargeDoubles = hasLargeDoubles;
        _context = context;

        var count = 0;
        VisitTerms(array, path: 0, _ => count++);
        context.Allocate(2L * sizeof(int) * count);
        _postings = new(count);
        foreach (var (position, element) in array.Values.Index())
            VisitTerms(element, path: 0, term => _postings.Add((term, position)));
        _postings.Sort();
        RemoveDuplicates();
    }

    /// <summary>Returns whether a double of this size can equal several integers.</summary>
    public static bool IsLarge(double number) => Math.Abs(number) >= 1L << 53;

    /// <summary>Tries the elements that have the rarest term of a scalar or an object.</summary>
    public bool HasMatch(Json part, Func<Json, Json, bool> contains)
    {
        var postings = FindRarestTerm(part);
        for (var i = 0; i < postings.Length; i++)
        {
            var posting = postings[i];
            if (!contains(_array.ValueAt(posting.Element), part))
                continue;
            // The match moves to the front, where a repeated search finds it at once.
            postings[..i].CopyTo(postings[1..]);
            postings[0] = posting;
            return true;
        }

        return false;
    }

    private static long Hash(long value, long seed) => Hash(MemoryMarshal.AsBytes(new Span<long>(ref value)), seed);

    private static long Hash(ReadOnlySpan<byte> bytes, long seed) => (long)XxHash3.HashToUInt64(bytes, seed);

    private void RemoveDuplicates()
    {
        var kept = 0;
        for (var i = 0; i < _postings.Count; i++)
        {
            if (kept == 0 || _postings[i] != _postings[kept - 1])
                _postings[kept++] = _postings[i];
        }

        CollectionsMarshal.SetCount(_postings, kept);
    }

    private Span<(int Term, int Element)> FindRarestTerm(Json part)
    {
        var rarest = (Start: 0, Length: _postings.Count);
        VisitTerms(part, path: 0, Consider);
        return CollectionsMarshal.AsSpan(_postings).Slice(rarest.Start, rarest.Length);

        void Consider(int term)
        {
            var start = ~_postings.BinarySearch((term, -1));
            var end = ~_postings.BinarySearch((term, int.MaxValue));
            if (end - start < rarest.Length)
                rarest = (start, end - start);
        }
    }

    /// <param name="path">The hash of the keys that lead to the value. Arrays don't matter for containment.</param>
    private void VisitTerms(Json json, long path, Action<int> visit)
    {
        _context.Spend(TermSteps);
        visit((int)(json.IsContainer ? path : HashScalar(json, path + json.Category.Rank)));
        foreach (var (key, value) in json.Members)
        {
            _context.Spend(key.Length / RowBudget.BytesPerStep);
            VisitTerms(value, json.Type == JsonType.Object ? Hash(key.Span, path) : path, visit);
        }
    }

    /// <summary>Scalars that are equal for <see cref="Json.CompareTo"/> have the same hash.</summary>
    private long HashScalar(Json scalar, long seed)
    {
        _context.Spend(scalar.Data.Length / RowBudget.BytesPerStep);
        return scalar.Type switch
        {
            JsonType.String or JsonType.Opaque => Hash(scalar.Bytes.Span, seed),
            JsonType.Literal => Hash(scalar.Boolean.GetHashCode(), seed),
            JsonType.Duration => Hash(scalar.Bits, seed),
            // The lowest bits hold the type and the precision.
            JsonType.Date or JsonType.DateTime or JsonType.Timestamp => Hash(scalar.Bits >> 4, seed),
            _ when IsLarge(scalar.Real) && !_hasLargeDoubles => Hash(scalar.Bits, seed),
            _ => Hash(RoundIfAlmostInteger(scalar.Real).GetHashCode(), seed),
        };

        static double RoundIfAlmostInteger(double number) =>
            Math.Abs(number - Math.Round(number)) < Json.Tolerance ? Math.Round(number) : number;
    }
}
