using System.Text;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Host.Transfer;

/// <summary>Makes the key of a row from its fields.</summary>
internal static class RowKey
{
    private const int MaxListedFields = 50;

    /// <summary>
    /// Joins the fields with colons. All but the last are percent-encoded, so that ("a:b", "c") and ("a", "b:c") get
    /// different keys. The key is empty if all fields are.
    /// </summary>
    public static byte[] Join(string[] fields)
    {
        if (Array.TrueForAll(fields, field => field.Length == 0))
            return [];
        var leading = fields[..^1].Select(field => field.Replace("%", "%25").Replace(":", "%3A"));
        return Encoding.UTF8.GetBytes(string.Join(':', leading.Append(fields[^1])));
    }

    /// <summary>Returns the field with this name, or else the only one that differs from it in case; else null.</summary>
    public static string? FindField(string name, IEnumerable<string> fields)
    {
        var similar = fields.Where(field => field.Equals(name, StringComparison.OrdinalIgnoreCase)).ToList();
        return similar is [var only] ? only : similar.Find(field => field == name);
    }

    /// <param name="name">The key field that a row lacks; null if the user has named none.</param>
    public static string DescribeMissingField(string? name, IEnumerable<string> fields)
    {
        var problem = name is null ? "choose the key with --key-field NAME" : $"there is no field \"{name}\"";
        var listed = fields.Take(MaxListedFields).Select(field => KeyText.Brief(Encoding.UTF8.GetBytes(field)));
        return $"{problem}; the fields are {string.Join(", ", listed)}";
    }
}
