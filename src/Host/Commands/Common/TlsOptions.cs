using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Common;

/// <summary>The options with which a command connects by TLS.</summary>
internal sealed class TlsOptions
{
    private readonly Option<FileInfo?> _cacert = PemFile(
        "--cacert",
        "Certificates of the CAs that signed the nodes' certificates; turns on TLS"
    );
    private readonly Option<FileInfo?> _cert = PemFile(
        "--cert",
        "Client certificate, if the cluster requires one; needs --key"
    );
    private readonly Option<FileInfo?> _key = PemFile("--key", "Private key of --cert");

    public void AddTo(Command command)
    {
        command.Add(_cacert);
        command.Add(_cert);
        command.Add(_key);
    }

    /// <returns>Null if none of the options is given, and none of their environment variables.</returns>
    public TikvTlsOptions? Read(ParseResult parsed)
    {
        var authority = PathOf(parsed, _cacert);
        var certificate = PathOf(parsed, _cert);
        var key = PathOf(parsed, _key);
        return authority is null && certificate is null && key is null
            ? null
            : new TikvTlsOptions
            {
                CaFile = authority,
                CertificateFile = certificate,
                KeyFile = key,
            };
    }

    private static string? PathOf(ParseResult parsed, Option<FileInfo?> option) =>
        parsed.GetValue(option)?.FullName ?? Utf8InputValidator.Variable(VariableOf(option.Name));

    private static string VariableOf(string option) => $"TKV_{option.TrimStart('-').ToUpperInvariant()}";

    private static Option<FileInfo?> PemFile(string name, string description) =>
        new(name)
        {
            Description = $"{description} (PEM; default: ${VariableOf(name)})",
            HelpName = "FILE",
            Recursive = true,
        };
}
