using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using System.Reflection;
using Microsoft.Extensions.Configuration;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Configuration;

/// <summary>
/// A value from a connection string or a configuration, and the names of the properties that lead to it.
/// </summary>
/// <param name="Value">Null for JSON's <c>null</c> or <c>{}</c>.</param>
internal sealed record OptionValue(string[] Path, string? Value);

/// <summary>
/// Options that <see cref="StrictOptionsBinder"/> sets: each public property of a simple type is a setting. The
/// attribute keeps these properties in a trimmed program.
/// </summary>
[DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicProperties)]
internal interface IBindableOptions;

/// <summary>
/// Sets the properties of options from text. .NET's binder would skip a value that it cannot convert, append to a
/// list's default, and read the time "5" as five days. Errors never quote the value of an unknown setting, because it
/// may be a password.
/// </summary>
internal static class StrictOptionsBinder
{
    /// <exception cref="InvalidRequestException">
    /// A setting is unknown or given twice, or its value is malformed.
    /// </exception>
    public static void Bind(IBindableOptions target, IConfiguration section) =>
        Bind(
            target,
            section
                .AsEnumerable(makePathsRelative: true)
                .Where(s => s.Value is not null || !section.GetSection(s.Key).GetChildren().Any())
                .Select(s => new OptionValue(s.Key.Split(':'), s.Value)),
            section is IConfigurationSection named ? $"{named.Path}:" : ""
        );

    /// <param name="prefix">What errors put before the name of a setting.</param>
    /// <inheritdoc cref="Bind(IBindableOptions, IConfiguration)"/>
    public static void Bind(IBindableOptions target, IEnumerable<OptionValue> settings, string prefix)
    {
        var properties = target
            .GetType()
            .GetProperties()
            .Where(p => p.SetMethod is { IsPublic: true } && CanBind(p.PropertyType))
            .ToList();
        foreach (
            var given in settings.GroupBy(
                s => s.Path[0],
                s => s with { Path = s.Path[1..] },
                StringComparer.OrdinalIgnoreCase
            )
        )
        {
            var property = properties.Find(p => p.Name.Equals(given.Key, StringComparison.OrdinalIgnoreCase))
                ?? throw new InvalidRequestException(
                    $"unknown setting {prefix}{given.Key}; "
                        + $"the settings are {string.Join(", ", properties.Select(p => p.Name))}"
                );
            property.SetValue(target, ValueOf(property, property.GetValue(target), [.. given], prefix + property.Name));
        }
    }

    private static object? ValueOf(PropertyInfo property, object? current, List<OptionValue> given, string name)
    {
        var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
        var own = given.FindAll(s => s.Path.Length == 0);
        var nested = given.FindAll(s => s.Path.Length > 0);
        if (own.Count > 1)
            throw new InvalidRequestException($"{name} is given twice");
        var text = own.FirstOrDefault()?.Value;
        // An empty "Tls" may mean on or off, and a wrong guess would send plaintext.
        if (text is null && nested.Count == 0)
            return IsOptions(type)
                ? throw new InvalidRequestException($"{name} is empty: write true, false or its settings")
                : current;
        if (IsList(type))
            return text?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries)
                ?? ItemsOf(nested, name);
        if (!IsOptions(type))
            return nested.Count == 0
                ? Parse(type, text!, name)
                : throw new InvalidRequestException($"{name} must be a single value");
        var isOn = true;
        if (text is not null && !bool.TryParse(text, out isOn))
            throw new InvalidRequestException($"{name} must be true or false, or a section with its settings");
        if (!isOn)
            return nested.Count == 0
                ? null
                : throw new InvalidRequestException($"{name} is false, but {nested[0].Path[0]} is set for it");
        // Tls is the only section that can be null. A trimmed program can't create an object from a property's type.
        var options = (IBindableOptions?)current ?? new TikvTlsOptions();
        Bind(options, nested, $"{name}:");
        return options;
    }

    private static string[] ItemsOf(List<OptionValue> items, string name) =>
        [
            .. items
                .OrderBy(item =>
                    item.Path is [var text] && int.TryParse(text, CultureInfo.InvariantCulture, out var index)
                        ? index
                        : throw new InvalidRequestException($"{name} must be a list of strings")
                )
                .Select(item => item.Value ?? ""),
        ];

    private static object Parse(Type type, string text, string name)
    {
        var culture = CultureInfo.InvariantCulture;
        var (value, expected) = Type.GetTypeCode(type) switch
        {
            _ when type.IsEnum => (ParseEnum(type, text), $"one of {string.Join(", ", Enum.GetNames(type))}"),
            TypeCode.String => (text, ""),
            TypeCode.Boolean => (bool.TryParse(text, out var isOn) ? isOn : null, "true or false"),
            TypeCode.Int32 => (int.TryParse(text, culture, out var number) ? number : null, "a whole number"),
            TypeCode.Int64 => (long.TryParse(text, culture, out var number) ? number : null, "a whole number"),
            _ => ((object?)ParseTime(text), "a duration such as 500ms, 5s, 2m, 1h or 00:00:05"),
        };
        return value ?? throw new InvalidRequestException($"{name} = \"{text}\" is not allowed, it must be {expected}");
    }

    /// <summary>
    /// Accepts only a name. <see cref="Enum.Parse(Type, string)"/> alone would also accept any number.
    /// </summary>
    private static object? ParseEnum(Type type, string text) =>
        Enum.GetNames(type).Contains(text, StringComparer.OrdinalIgnoreCase)
            ? Enum.Parse(type, text, ignoreCase: true)
            : null;

    private static TimeSpan? ParseTime(string text)
    {
        if (text.Count(':') == 2 && TimeSpan.TryParse(text, CultureInfo.InvariantCulture, out var time))
            return time;
        return Durations.TryParse(text);
    }

    private static bool CanBind(Type type)
    {
        var plain = Nullable.GetUnderlyingType(type) ?? type;
        return (
            plain.IsEnum
            || IsList(plain)
            || IsOptions(plain)
            || plain == typeof(string)
            || plain == typeof(bool)
            || plain == typeof(int)
            || plain == typeof(long)
            || plain == typeof(TimeSpan)
        );
    }

    private static bool IsList(Type type) =>
        type == typeof(IReadOnlyList<string>) || type == typeof(IReadOnlyCollection<string>);

    private static bool IsOptions(Type type) => type.IsAssignableTo(typeof(IBindableOptions));
}
