using TiKvActors.Coprocessor.Tipb;
using static TiKvActors.Coprocessor.Tipb.ScalarFuncSig;

namespace TiKvActors.Coprocessor.Tests;

public sealed class MathFunctionTests
{
    /// <summary>The values are those of MySQL. The last digit depends on the machine's C library.</summary>
    [Theory]
    [InlineData(Log1Arg, 1.9459101490553132, "7")]
    [InlineData(Log2, 2.807354922057604, "7")]
    [InlineData(Log10, 0.8450980400142568, "7")]
    [InlineData(Log2Args, 1.7712437491614221, "3", "7")]
    [InlineData(Exp, 12.182493960703473, "2.5")]
    [InlineData(Pow, 15.588457268119896, "3", "2.5")]
    [InlineData(Sin, 0.5984721441039565, "2.5")]
    [InlineData(Sin, -0.8522008497671888, "1e22")]
    [InlineData(Cos, -0.8011436155469337, "2.5")]
    [InlineData(Cot, -1.3386481283041514, "2.5")]
    [InlineData(Asin, 0.3046926540153975, "0.3")]
    [InlineData(Acos, 1.2661036727794992, "0.3")]
    [InlineData(Atan1Arg, 1.1902899496825317, "2.5")]
    [InlineData(Atan2Args, 2.819842099193151, "1", "-3")]
    internal void Function_has_the_value_that_MySQL_computes(
        ScalarFuncSig function,
        double expected,
        params string[] arguments
    )
    {
        var result = Call(function, arguments).Evaluate().Real;
        Assert.InRange(result, Math.BitDecrement(expected), Math.BitIncrement(expected));
    }

    [Theory]
    [InlineData(Pi, "3.141592653589793")]
    [InlineData(Log10, "3", "1000")]
    [InlineData(Log2, "-1074", "5e-324")]
    [InlineData(Log1Arg, "NULL, warning 3020", "0")]
    [InlineData(Log2, "NULL, warning 3020", "-1")]
    [InlineData(Log2Args, "NULL, warning 3020", "1", "7")]
    [InlineData(Log2Args, "NULL, warning 3020", "0", "7")]
    [InlineData(Log2Args, "NULL, warning 3020", "7", "0")]
    [InlineData(Exp, "0", "-800")]
    [InlineData(Exp, "error 1690", "710")]
    [InlineData(Pow, "-8", "-2", "3")]
    [InlineData(Pow, "1", "0", "0")]
    [InlineData(Pow, "error 1690", "0", "-1")]
    [InlineData(Pow, "error 1690", "-8", "0.5")]
    [InlineData(Cot, "error 1690", "0")]
    [InlineData(Cot, "error 1690", "5e-324")]
    [InlineData(Asin, "NULL", "1.5")]
    [InlineData(Acos, "NULL", "-1.5")]
    [InlineData(Acos, "0", "1")]
    [InlineData(Radians, "0.12217304763960307", "7")]
    [InlineData(Degrees, "401.07045659157626", "7")]
    [InlineData(Degrees, "error 1690", "1e308")]
    internal void Function_handles_its_special_cases(
        ScalarFuncSig function,
        string expected,
        params string[] arguments
    ) => Assert.Equal(expected, Call(function, arguments).Outcome());

    [Theory]
    [InlineData(CeilIntToDec, "bigint:-9223372036854775808", "-9223372036854775808")]
    [InlineData(FloorIntToDec, "bigint unsigned:18446744073709551615", "18446744073709551615")]
    internal void Integer_is_rounded_to_itself(ScalarFuncSig function, string argument, string expected) =>
        Assert.Equal(expected, new SqlCall(function, "decimal(20,0)", argument).Outcome());

    [Theory]
    [InlineData(RandWithSeedFirstGen, "bigint", "0.15522042769493574")]
    [InlineData(RandWithSeedFirstGen, "bigint:77", "0.4193198386759682")]
    [InlineData(RandWithSeedFirstGen, "bigint:-123456789012", "0.02042993439401494")]
    internal void Seed_decides_the_random_number(ScalarFuncSig function, string seed, string expected) =>
        Assert.Equal(expected, new SqlCall(function, "double", seed).Outcome());

    [Theory]
    [InlineData(Conv, "zZ", 36, 2, "10100001111")]
    [InlineData(Conv, " +778 ", 8, 16, "3F")]
    [InlineData(Conv, "-", 10, 10, "0")]
    [InlineData(Conv, "ı", 36, 10, "0")]
    [InlineData(Conv, "-26", 10, 16, "FFFFFFFFFFFFFFE6")]
    [InlineData(Conv, "-26", 10, -16, "-1A")]
    [InlineData(Conv, "18446744073709551615", 10, -10, "-1")]
    [InlineData(Conv, "18446744073709551615", -10, 10, "9223372036854775807")]
    [InlineData(Conv, "-9999999999999999999", -10, -10, "-9223372036854775808")]
    [InlineData(Conv, "18446744073709551616", 10, 10, "error 1690")]
    [InlineData(Conv, "5", 1, 10, "NULL")]
    [InlineData(Conv, "5", 10, -37, "NULL")]
    [InlineData(Conv, "5", long.MinValue, 10, "NULL")]
    internal void Number_is_converted_to_another_base(
        ScalarFuncSig function,
        string number,
        long from,
        long to,
        string expected
    )
    {
        var call = new SqlCall(function, "varchar", $"varchar:{number}", $"bigint:{from}", $"bigint:{to}");
        Assert.Equal(expected, call.Outcome());
    }

    [Theory]
    [InlineData("varchar(6) binary:3132", "12594")]
    [InlineData("varchar(2) binary:3132", "18")]
    public void Hexadecimal_literal_is_converted_as_a_number_and_a_binary_string_as_digits(
        string number,
        string expected
    )
    {
        var call = new SqlCall(Conv, "varchar", number, "bigint:16", "bigint:10") { HasConstants = true };
        Assert.Equal(expected, call.Outcome());
    }

    private static SqlCall Call(ScalarFuncSig function, string[] arguments) =>
        new(function, "double", Array.ConvertAll(arguments, value => $"double:{value}"));
}
