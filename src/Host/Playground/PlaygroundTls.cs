using System.Text.Json;
using TiKvActors.Host.Certificates;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>
/// The certificates of <c>playground --tls</c>: a persistent CA, and new certificates for the nodes and a user.
/// </summary>
internal sealed class PlaygroundTls
{
    public const string Node = "node";
    private const string User = "admin";

    private static readonly TimeSpan _validity = TimeSpan.FromDays(3650);

    private readonly string _path;
    private readonly CertificateDirectory _folder;

    /// <param name="root">The directory of the playground.</param>
    public PlaygroundTls(string root)
    {
        _path = Path.Combine(root, "certs");
        _folder = new CertificateDirectory(_path);
        if (!_folder.Has(CertificateDirectory.Ca))
            _folder.CreateCa(_validity);
        _folder.Issue(Node, [PlaygroundAddress.Host, "localhost"], _validity);
        _folder.Issue(User, [], _validity);
    }

    /// <summary>The settings of every node, as <c>key=value</c>.</summary>
    public IEnumerable<string> Settings =>
        [
            $"tikv.tls.certificate-file={JsonSerializer.Serialize(_folder.CertificateFile(Node))}",
            $"tikv.tls.key-file={JsonSerializer.Serialize(_folder.KeyFile(Node))}",
            $"tikv.tls.ca-file={JsonSerializer.Serialize(_folder.CertificateFile(CertificateDirectory.Ca))}",
        ];

    /// <summary>
    /// TiDB's configuration file. TiDB both connects and serves with its certificate, as a node does.
    /// </summary>
    public string TidbConfig =>
        $"""
            [security]
            cluster-ssl-ca = {TomlText(_folder.CertificateFile(CertificateDirectory.Ca))}
            cluster-ssl-cert = {TomlText(_folder.CertificateFile(Node))}
            cluster-ssl-key = {TomlText(_folder.KeyFile(Node))}

            """;

    public string Hint =>
        $"Commands need a certificate, and browsers tkv console. For the user {User}:\n"
        + $"  export TKV_CACERT='{_folder.CertificateFile(CertificateDirectory.Ca)}' "
        + $"TKV_CERT='{_folder.CertificateFile(User)}' TKV_KEY='{_folder.KeyFile(User)}'\nFor more users:\n"
        + $"  {LauncherScript.ProgramName} cert create user NAME --dir '{_path}'";

    private static string TomlText(string path) =>
        $"\"{Path.GetFullPath(path).Replace("\\", "\\\\").Replace("\"", "\\\"")}\"";
}
