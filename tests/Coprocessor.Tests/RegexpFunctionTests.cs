using TiKvActors.Coprocessor.Tipb;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

/// <summary>Tests the arguments of the functions. <see cref="PatternTests"/> tests the patterns themselves.</summary>
public sealed class RegexpFunctionTests
{
    [Theory]
    [InlineData(RegexpLikeSig, "1", "carpet", "rp.t$")]
    [InlineData(RegexpLikeSig, "0", "carpet", "RP")]
    [InlineData(RegexpLikeSig, "1", "carpet", "RP", "ci")]
    [InlineData(RegexpLikeSig, "0", "carpet", "RP", "ic")]
    [InlineData(RegexpLikeSig, "0", "a\nb", "^b|a.")]
    [InlineData(RegexpLikeSig, "1", "a\nb", "^b", "m")]
    [InlineData(RegexpLikeSig, "1", "a\nb", "a.", "s")]
    [InlineData(RegexpLikeSig, "error 1139", "a", "a", "x")]
    [InlineData(RegexpLikeSig, "error 1139", "a", "")]
    [InlineData(RegexpLikeSig, "NULL", null, "(")]
    [InlineData(RegexpLikeSig, "NULL", "a", "a", null)]
    [InlineData(RegexpSubstrSig, "12", "ä12😀345", "[0-9]+")]
    [InlineData(RegexpSubstrSig, "2", "ä12😀345", "^[0-9]+", 3)]
    [InlineData(RegexpSubstrSig, "345", "ä12😀345", "[0-9]+", 1, 2)]
    [InlineData(RegexpSubstrSig, "12", "ä12😀345", "[0-9]+", 1, long.MinValue)]
    [InlineData(RegexpSubstrSig, "NULL", "ä12😀345", "[0-9]+", 1, long.MaxValue)]
    [InlineData(RegexpSubstrSig, "Ä", "äÄ", "ä", 1, 2, "i")]
    [InlineData(RegexpSubstrSig, "", "", "a*", 1)]
    [InlineData(RegexpSubstrSig, "error 1139", "", "a*", 2)]
    [InlineData(RegexpSubstrSig, "error 1139", "ää", "a", 3)]
    [InlineData(RegexpSubstrSig, "error 1139", "ää", "a", 0)]
    [InlineData(RegexpInStrSig, "2", "ä12😀345", "[0-9]+")]
    [InlineData(RegexpInStrSig, "5", "ä12😀345", "[0-9]+", 3, 2)]
    [InlineData(RegexpInStrSig, "8", "ä12😀345", "[0-9]+", 3, 2, 1)]
    [InlineData(RegexpInStrSig, "0", "ä12😀345", "[0-9]+", 3, 3)]
    [InlineData(RegexpInStrSig, "0", "", "a")]
    [InlineData(RegexpInStrSig, "2", "aB", "b", 1, 1, 0, "i")]
    [InlineData(RegexpInStrSig, "error 1139", "a", "a", 1, 1, 2)]
    [InlineData(RegexpReplaceSig, "ä#😀#", "ä12😀345", "[0-9]+", "#")]
    [InlineData(RegexpReplaceSig, "ä1#😀#", "ä12😀345", "[0-9]+", "#", 3)]
    [InlineData(RegexpReplaceSig, "ä12😀#", "ä12😀345", "[0-9]+", "#", 1, 2)]
    [InlineData(RegexpReplaceSig, "ä#😀345", "ä12😀345", "[0-9]+", "#", 1, -4)]
    [InlineData(RegexpReplaceSig, "ä12😀345", "ä12😀345", "[0-9]+", "#", 1, 3)]
    [InlineData(RegexpReplaceSig, "-😀-c-", "😀bbc", "b*", "-")]
    [InlineData(RegexpReplaceSig, "#b#", "abA", "a", "#", 1, 0, "i")]
    [InlineData(RegexpReplaceSig, @"b=a a=b $1 \n", "a=b", "(.)=(?P<value>.)", @"\2=\1 \0 $1 \\\n\")]
    [InlineData(RegexpReplaceSig, "ia0", "abcdefghij", "(.)(.)(.)(.)(.)(.)(.)(.)(.)(.)", @"\9\10")]
    [InlineData(RegexpReplaceSig, "error 1139", "a", "(a)", @"\2")]
    [InlineData(RegexpReplaceSig, "error 1139", "b", "(a)|b", @"\1")]
    [InlineData(RegexpReplaceSig, "b", "b", "a", @"\1")]
    internal void Function_follows_its_arguments(ScalarFuncSig function, string expected, params object?[] arguments)
    {
        var typed = Array.ConvertAll(arguments, argument => argument switch
            {
                null => "null",
                string => $"varchar:{argument}",
                _ => $"bigint:{argument}",
            });
        Assert.Equal(expected, new SqlCall(function, "varchar", typed).Outcome());
    }

    [Theory]
    [InlineData(45, "", "1")]
    [InlineData(255, "", "1")]
    [InlineData(255, "c", "0")]
    [InlineData(309, "", "0")]
    public void Collation_decides_whether_case_counts(int collation, string flags, string expected)
    {
        var call = new SqlCall(
            RegexpLikeSig,
            $"bigint collate {collation}",
            "varchar:É",
            "varchar:é",
            $"varchar:{flags}"
        );
        Assert.Equal(expected, call.Outcome());
    }

    [Fact]
    public void Invalid_byte_is_a_replacement_character_in_a_text_and_an_error_in_a_pattern()
    {
        var replace = new SqlCall(
            RegexpReplaceSig,
            "varchar binary",
            "blob binary:FF61E282",
            @"varchar:\x{FFFD}$",
            "varchar:b"
        );
        Assert.Equal("FF61E262", replace.Outcome());
        Assert.Equal("error 1139", new SqlCall(RegexpLikeSig, "bigint", "varchar:a", "blob binary:FF").Outcome());
    }
}
