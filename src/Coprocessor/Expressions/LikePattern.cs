using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// A pattern of <c>LIKE</c>. In all collations it matches character by character, and trailing spaces count.
/// </summary>
internal sealed class LikePattern
{
    private const int AnyCharacter = -1;
    private const int AnyText = -2;

    private readonly Collation _collation;

    /// <summary>The characters and wildcards.</summary>
    private readonly List<int> _items;

    public LikePattern(ReadOnlySpan<byte> pattern, byte escape, Collation collation, EvalContext context)
    {
        context.Spend(pattern.Length);
        context.Allocate((long)sizeof(int) * pattern.Length);
        _items = new(pattern.Length);
        _collation = collation;
        while (!pattern.IsEmpty)
        {
            var character = collation.Take(ref pattern);
            _items.Add(
                character switch
                {
                    _ when character == escape => pattern.IsEmpty ? escape : collation.Take(ref pattern),
                    '_' => AnyCharacter,
                    '%' => AnyText,
                    _ => character,
                }
            );
        }
    }

    public bool Matches(ReadOnlySpan<byte> text, EvalContext context)
    {
        // After a mismatch, the last % takes one more character. Earlier ones never have to.
        var afterWildcard = text[..0];
        for (int next = 0, restart = 0; next < _items.Count || !text.IsEmpty; )
        {
            int? item = next < _items.Count ? _items[next++] : null;
            if (item == AnyText)
            {
                if (next == _items.Count)
                    return true;
                restart = next;
                afterWildcard = text;
            }
            else if (text.IsEmpty || item is null || !Accepts(item.Value, _collation.Take(ref text)))
            {
                if (afterWildcard.IsEmpty)
                    return false;
                context.Spend(next - restart);
                _collation.Take(ref afterWildcard);
                next = restart;
                text = afterWildcard;
            }
        }

        return true;
    }

    private bool Accepts(int item, int character) =>
        item == character || item == AnyCharacter || _collation.AreEquivalent(item, character);
}
