using System.Security.Cryptography.X509Certificates;
using TiKvActors.Client.Transport;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Node.Web;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests which updates of their certificate files nodes and clients load.</summary>
public sealed class TlsFilesTests : IDisposable
{
    private const string Host = "node.example";

    private readonly CertificateAuthority _root = CertificateAuthority.Create("Root");
    private readonly CertificateAuthority _next = CertificateAuthority.Create("Next");
    private readonly TemporaryDirectory _directory = new();
    private readonly VirtualTime _time = new() { WallOffset = DateTimeOffset.UtcNow - DateTimeOffset.UnixEpoch };
    private readonly TlsSettings _settings;

    public TlsFilesTests()
    {
        _settings = new TlsSettings(
            _directory.File("node.pem"),
            _directory.File("node.key"),
            _directory.File("ca.pem")
        );
        Trust(_root.Pem);
        Write(_root.Certificate("working", [Host], lastDay: 3));
    }

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData("expired", "has expired at")]
    [InlineData("of tomorrow", "is not valid before")]
    [InlineData("of an unknown CA", "is not trusted by the CA file")]
    [InlineData("without its intermediate", "is not trusted by the CA file")]
    [InlineData("for another host", $"is not for its host {Host}")]
    [InlineData("only for servers", "is not valid for both servers and clients")]
    [InlineData("without usages", "lacks extendedKeyUsage")]
    [InlineData("with another key", "key")]
    [InlineData("with another CA", "is not trusted by the CA file")]
    [InlineData("with an empty CA file", "no certificate")]
    [InlineData("with a truncated CA file", "truncated")]
    public void Node_refuses_a_bad_update_and_loads_its_correction(string update, string reason)
    {
        var files = Open();
        Write(
            update switch
            {
                "expired" => _root.Certificate("bad", [Host], firstDay: -2, lastDay: -1),
                "of tomorrow" => _root.Certificate("bad", [Host], firstDay: 1, lastDay: 2),
                "of an unknown CA" => _next.Certificate("bad", [Host]),
                "without its intermediate" => _root.Intermediate("Middle").Certificate("bad", [Host]),
                "for another host" => _root.Certificate("bad", ["other.example"]),
                "only for servers" => _root.Certificate("bad", [Host], onlyForServers: true),
                "without usages" => _root.Certificate("bad", [Host], hasUsages: false),
                _ => _root.Certificate("bad", [Host]),
            },
            keyOf: update == "with another key" ? _root.Certificate("other", [Host]) : null
        );
        Trust(
            update switch
            {
                "with another CA" => _next.Pem,
                "with an empty CA file" => "",
                "with a truncated CA file" => $"{_root.Pem}\n{_next.Pem[..100]}",
                _ => _root.Pem,
            }
        );

        Assert.Equal("CN=working", Reload(files));
        Assert.Equal("CN=Root", Assert.Single(files.ReloadIfChanged().Cas).Subject);
        Assert.Contains(reason, files.ReloadIfChanged().RenewalProblem!.Split("ca.pem: ")[1]);

        Trust(_root.Pem);
        Write(_root.Certificate("corrected", [Host]));
        Assert.Equal("CN=corrected", Reload(files));
        Assert.Null(files.ReloadIfChanged().RenewalProblem);
    }

    [Fact]
    public void Node_loads_a_certificate_of_tomorrow_when_it_becomes_valid()
    {
        var files = Open();
        Write(_root.Certificate("tomorrow", [Host], firstDay: 1, lastDay: 5));
        Assert.Equal("CN=working", Reload(files));

        _time.Pass(TimeSpan.FromDays(2));

        Assert.Equal("CN=tomorrow", Reload(files));
    }

    [Fact]
    public void Node_follows_each_step_of_a_rotation_of_the_CA()
    {
        var files = Open();
        Trust($"{_root.Pem}\n{_next.Pem}");
        Reload(files);
        Assert.Equal(2, files.ReloadIfChanged().Cas.Count());

        Write(_next.Certificate("renewed", [Host]));
        Assert.Equal("CN=renewed", Reload(files));

        Trust(_next.Pem);
        Reload(files);
        Assert.Equal("CN=Next", Assert.Single(files.ReloadIfChanged().Cas).Subject);
    }

    [Fact]
    public void Node_renews_a_certificate_with_the_defects_that_it_has_always_had()
    {
        Write(_next.Certificate("working", ["other.example"], hasUsages: false));
        var files = Open();

        Write(_next.Certificate("renewed", ["other.example"], hasUsages: false));

        Assert.Equal("CN=renewed", Reload(files));
    }

    [Theory]
    [InlineData(-2, -1)]
    [InlineData(1, 2)]
    public void Client_keeps_its_valid_certificate_while_the_new_one_is_not_valid(int firstDay, int lastDay)
    {
        using var client = new ClientCertificates(_settings.ForClients()!);

        Write(_root.Certificate("bad", [], firstDay, lastDay));

        Assert.Equal("CN=working", client.ForHandshake().ClientCertificateContext!.TargetCertificate.Subject);
    }

    private TlsFiles Open() => new(_settings, [Host], _time);

    /// <returns>The subject of the certificate in effect.</returns>
    private string Reload(TlsFiles files)
    {
        _time.Pass(TimeSpan.FromSeconds(1));
        return files.ReloadIfChanged().Own.TargetCertificate.Subject;
    }

    private void Trust(string pem) => File.WriteAllText(_settings.ClientCaFile!, pem);

    private void Write(X509Certificate2 certificate, X509Certificate2? keyOf = null)
    {
        File.WriteAllText(_settings.CertificateFile, certificate.ExportCertificatePem());
        File.WriteAllText(_settings.KeyFile, (keyOf ?? certificate).GetECDsaPrivateKey()!.ExportPkcs8PrivateKeyPem());
    }
}
