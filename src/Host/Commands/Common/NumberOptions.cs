using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Numerics;

namespace TiKvActors.Host.Commands.Common;

internal static class NumberOptions
{
    public static Option<int> Option(string name, string description, int byDefault, int least, int most)
    {
        var option = new Option<int>(name)
        {
            Description = description,
            HelpName = "N",
            DefaultValueFactory = _ => byDefault,
        };
        option.Validators.Add(result =>
        {
            if (result.Given<int>() is { } given && (given < least || given > most))
                result.AddError(
                    string.Create(CultureInfo.InvariantCulture, $"{name} {given}: must be from {least} to {most}")
                );
        });
        return option;
    }

    /// <summary>Returns the given number, for validators: they also run if the text is not a number.</summary>
    /// <returns>Null if nothing was given, or if the text is not a number, which is reported separately.</returns>
    public static T? Given<T>(this SymbolResult result)
        where T : struct, IParsable<T> =>
        result.Tokens is [{ Value: var text }]
        && !text.Contains(',', StringComparison.Ordinal)
        && T.TryParse(text, CultureInfo.InvariantCulture, out var given)
            ? given
            : null;

    /// <returns>A message for a string that is not a valid number; null for any other error.</returns>
    public static string? DescribeError(ParseError error)
    {
        var (name, type) = error.SymbolResult switch
        {
            OptionResult result => (result.Option.Name, result.Option.ValueType),
            ArgumentResult result => (result.Argument.Name, result.Argument.ValueType),
            _ => ("", typeof(string)),
        };
        var isNumber = Type.GetTypeCode(Nullable.GetUnderlyingType(type) ?? type) switch
        {
            TypeCode.Int32 => error.SymbolResult!.Given<int>() is not null,
            TypeCode.Int64 => error.SymbolResult!.Given<long>() is not null,
            TypeCode.UInt64 => error.SymbolResult!.Given<ulong>() is not null,
            TypeCode.Double => error.SymbolResult!.Given<double>() is not null,
            _ => true,
        };
        if (isNumber || error.SymbolResult!.Tokens is not [var token])
            return null;
        string reason;
        if (BigInteger.TryParse(token.Value, CultureInfo.InvariantCulture, out _))
            reason = "out of range";
        else if (type == typeof(double))
            reason = "not a number";
        else
            reason = "not a whole number";
        return $"{name} {token.Value}: {reason}";
    }
}
