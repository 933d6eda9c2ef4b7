using System.ComponentModel;
using System.Globalization;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Serialization;

/// <summary>Reads the keys of dictionaries for Newtonsoft.Json, which writes them with <c>ToString</c>.</summary>
internal sealed class DictionaryKeyConverter(Type type) : TypeConverter
{
    public override bool CanConvertFrom(ITypeDescriptorContext? context, Type sourceType) =>
        sourceType == typeof(string);

    /// <summary>
    /// Returns false, so that values keep their data contracts. Akka would read a message or a snapshot that was
    /// written as a string back as a string.
    /// </summary>
    public override bool CanConvertTo(ITypeDescriptorContext? context, Type? destinationType) => false;

    public override object? ConvertFrom(ITypeDescriptorContext? context, CultureInfo? culture, object value)
    {
        var text = value as string ?? throw GetConvertFromException(value);
        if (type == typeof(TupleKey))
            return TupleKey.FromBytes(TupleText.Parse(text));
        if (type == typeof(WatchCursor))
            return WatchCursor.Parse(text);
        // ToString has replaced bytes that are not UTF-8. A null key makes the dictionary throw. After an exception
        // here, Newtonsoft.Json would use the implicit conversion, and return another key.
        if (text.Contains('\uFFFD', StringComparison.Ordinal))
            return null;
        return (TikvBytes)text;
    }
}
