using System.Text;

namespace TiKvActors.Coprocessor.Types;

/// <summary>Builds a string whose length is not known in advance, and pays for its memory.</summary>
internal sealed class ValueBuilder(int expectedBytes, EvalContext context)
{
    private byte[] _buffer = [];
    private int _length;

    public ReadOnlyMemory<byte> Value => _buffer.AsMemory(0, _length);

    public void Write(params ReadOnlySpan<byte> bytes) => bytes.CopyTo(Append(bytes.Length));

    public void Write(Rune character) => character.EncodeToUtf8(Append(character.Utf8SequenceLength));

    public void Write(string text) => Encoding.UTF8.GetBytes(text, Append(Encoding.UTF8.GetByteCount(text)));

    private Span<byte> Append(int count)
    {
        var start = _length;
        _length += count;
        if (_length > _buffer.Length)
            Grow();
        return _buffer.AsSpan(start, count);
    }

    private void Grow()
    {
        var capacity = Math.Max(_length, Math.Max(expectedBytes, 2 * _buffer.Length));
        context.Allocate(capacity - _buffer.Length);
        Array.Resize(ref _buffer, capacity);
    }
}
