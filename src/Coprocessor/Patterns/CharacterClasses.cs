namespace TiKvActors.Coprocessor.Patterns;

/// <summary>The classes of POSIX and Perl. In TiDB they have only ASCII. In MySQL, <c>\w</c> has all letters.</summary>
internal static class CharacterClasses
{
    private static readonly CharacterSet _perlSpace = CharacterSet.Parse("9-A C-D 20");

    private static readonly Dictionary<string, CharacterSet> _posix = new()
    {
        ["alnum"] = CharacterSet.Parse("30-39 41-5A 61-7A"),
        ["alpha"] = CharacterSet.Parse("41-5A 61-7A"),
        ["ascii"] = CharacterSet.Parse("0-7F"),
        ["blank"] = CharacterSet.Parse("9 20"),
        ["cntrl"] = CharacterSet.Parse("0-1F 7F"),
        ["digit"] = CharacterSet.Parse("30-39"),
        ["graph"] = CharacterSet.Parse("21-7E"),
        ["lower"] = CharacterSet.Parse("61-7A"),
        ["print"] = CharacterSet.Parse("20-7E"),
        ["punct"] = CharacterSet.Parse("21-2F 3A-40 5B-60 7B-7E"),
        ["space"] = CharacterSet.Parse("9-D 20"),
        ["upper"] = CharacterSet.Parse("41-5A"),
        ["word"] = CharacterSet.Parse("30-39 41-5A 5F 61-7A"),
        ["xdigit"] = CharacterSet.Parse("30-39 41-46 61-66"),
    };

    public static CharacterSet? FindPosix(string name) => _posix.GetValueOrDefault(name);

    /// <summary>Returns the class for the letter after a backslash. A capital letter names the same class.</summary>
    public static CharacterSet? FindPerl(char letter) =>
        letter switch
        {
            'd' or 'D' => _posix["digit"],
            'w' or 'W' => _posix["word"],
            's' or 'S' => _perlSpace,
            _ => null,
        };
}
