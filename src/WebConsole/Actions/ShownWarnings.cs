using System.Security.Cryptography;
using System.Text;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The parameter with which a confirmation says which warnings its dialog has shown.</summary>
internal static class ShownWarnings
{
    public const string Parameter = "shown";

    private const int DigestBytes = 6;

    public static string Of(ConsoleAction change) => string.Join('.', change.Warnings.Select(DigestOf));

    /// <summary>Returns whether a confirmation covers every warning that the change has now.</summary>
    public static bool Cover(Query confirmation, ConsoleAction change) =>
        !change.Warnings.Select(DigestOf).Except(confirmation.Text(Parameter)?.Split('.') ?? []).Any();

    private static string DigestOf(string warning) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(warning)), 0, DigestBytes);
}
