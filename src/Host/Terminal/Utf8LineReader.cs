using System.Text;
using System.Text.Unicode;

namespace TiKvActors.Host.Terminal;

/// <summary>
/// Reads the lines of a file or of standard input as UTF-8, whatever the locale. A byte that is not UTF-8 becomes a
/// lone surrogate, which no valid text contains. <see cref="Protocol.Keys.KeyText.Parse"/> refuses it, and the other
/// lines can still be read.
/// </summary>
/// <param name="typed">Whether the stream is a terminal, where .NET has already replaced such bytes by U+FFFD.</param>
internal sealed class Utf8LineReader(Stream stream, bool typed = false) : TextReader
{
    private const char ByteOrderMark = '\uFEFF';
    private const char Replacement = '\uFFFD';
    private const char LoneSurrogate = '\uDC00';

    /// <summary>Latin-1 has one character for each byte, so nothing is lost before <see cref="Decode"/>.</summary>
    private readonly StreamReader _bytes = new(
        stream,
        Encoding.Latin1,
        detectEncodingFromByteOrderMarks: false,
        bufferSize: 64 << 10
    );
    private bool _hasBegun;

    /// <param name="path">A file, or - for standard input.</param>
    public static Utf8LineReader Open(string path) =>
        path == "-"
            ? new Utf8LineReader(Console.OpenStandardInput(), typed: !Console.IsInputRedirected)
            : new Utf8LineReader(File.OpenRead(path));

    public override string? ReadLine() => Take(_bytes.ReadLine());

    /// <summary>Not supported: this reader returns only whole lines.</summary>
    public override int Read() => throw new NotSupportedException();

    /// <inheritdoc cref="Read()"/>
    public override int Peek() => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
            _bytes.Dispose();
        base.Dispose(disposing);
    }

    private string? Take(string? line)
    {
        if (line is null)
            return null;
        var text = Ascii.IsValid(line) ? line : Decode(Encoding.Latin1.GetBytes(line));
        var isMarked = !_hasBegun && text.StartsWith(ByteOrderMark);
        _hasBegun = true;
        return isMarked ? text[1..] : text;
    }

    private string Decode(byte[] line)
    {
        if (Utf8.IsValid(line))
        {
            var text = Encoding.UTF8.GetString(line);
            return typed ? text.Replace(Replacement, LoneSurrogate) : text;
        }

        var mixed = new StringBuilder(line.Length);
        for (ReadOnlySpan<byte> rest = line; !rest.IsEmpty; )
        {
            if (Rune.DecodeFromUtf8(rest, out var rune, out var length) == System.Buffers.OperationStatus.Done)
                mixed.Append(rune);
            else
                mixed.Append(LoneSurrogate);
            rest = rest[length..];
        }

        return mixed.ToString();
    }
}
