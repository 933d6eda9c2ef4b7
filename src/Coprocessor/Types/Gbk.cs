using System.Text;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// TiDB's character set gbk: ASCII and the two-byte codes of GB 18030, without the euro sign and private characters.
/// </summary>
internal static class Gbk
{
    private const int Gb18030CodePage = 54936;

    private static readonly Encoding _gb18030 = CodePagesEncodingProvider.Instance.GetEncoding(Gb18030CodePage)!;

    /// <summary>Returns the one or two bytes of a character as a number, or null if GBK lacks it.</summary>
    public static int? CodeOf(int character)
    {
        if (character < 0x80)
            return character;
        // U+D800 to U+F8FF are the surrogates and the private characters.
        if (character is '€' or (>= 0xD800 and <= 0xF8FF) or > char.MaxValue)
            return null;
        Span<byte> code = stackalloc byte[4];
        return _gb18030.GetBytes([(char)character], code) == 2 ? code[0] << 8 | code[1] : null;
    }

    /// <summary>
    /// Returns whether <c>UPPER</c> and <c>LOWER</c> keep a letter, because GBK lacks its other case.
    /// </summary>
    public static bool HasOneCase(Rune letter) =>
        letter.IsBmp && "àáāǎèéêēěìíīǐńňòóōǒùúüūǔǖǘǚǜⅪⅫ".Contains((char)letter.Value);
}
