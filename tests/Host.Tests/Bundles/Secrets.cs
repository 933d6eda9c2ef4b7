using System.IO.Compression;
using System.Text;

namespace TiKvActors.Host.Tests.Bundles;

/// <summary>Searches a bundle for a distinctive key.</summary>
internal static class Secrets
{
    /// <summary>
    /// A key whose every part is distinctive. Its memcomparable form keeps at least eight adjacent bytes together.
    /// </summary>
    public const string Key = "QZXJVKWQJZXQVJKZ";

    /// <summary>Returns the text of each file in a bundle, by its name.</summary>
    public static Dictionary<string, string> Read(string bundle)
    {
        using var zip = ZipFile.OpenRead(bundle);
        return zip.Entries.ToDictionary(
            entry => entry.FullName,
            entry =>
            {
                using var reader = new StreamReader(entry.Open());
                return reader.ReadToEnd();
            }
        );
    }

    /// <summary>
    /// Asserts that no six bytes of the key occur plainly, in hexadecimal or in base64, at whichever offset they begin.
    /// </summary>
    public static void AreAbsentFrom(Dictionary<string, string> files)
    {
        var forms = Enumerable
            .Range(0, Key.Length - 5)
            .Select(i => Encoding.ASCII.GetBytes(Key, i, 6))
            .SelectMany(part =>
                new[] { Encoding.ASCII.GetString(part), Convert.ToHexString(part), Convert.ToBase64String(part) }
            );
        Assert.Empty(
            from form in forms
            from file in files
            where file.Value.Contains(form, StringComparison.OrdinalIgnoreCase)
            select $"{file.Key}: {form}"
        );
    }
}
