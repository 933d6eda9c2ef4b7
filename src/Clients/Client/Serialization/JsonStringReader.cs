using System.Text.Json;

namespace TiKvActors.Client.Serialization;

internal static class JsonStringReader
{
    /// <exception cref="JsonException">
    /// The value is null or malformed. ASP.NET Core answers this type of exception with status 400.
    /// </exception>
    public static T Read<T>(ref Utf8JsonReader reader, Func<string, T> parse)
    {
        try
        {
            return parse(reader.GetString() ?? throw new JsonException());
        }
        catch (FormatException e)
        {
            // Without a message, the serializer names the type and the path of the value.
            throw new JsonException(message: null, e);
        }
    }
}
