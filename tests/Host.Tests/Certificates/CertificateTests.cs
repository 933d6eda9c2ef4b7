using System.CommandLine;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.Actors.Nodes;
using TiKvActors.Host.Commands;

namespace TiKvActors.Host.Tests.Certificates;

public sealed class CertificateTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Certificate_is_replaced_only_on_request_and_the_CA_never()
    {
        Assert.Contains("cert create ca", await CreateAsync(1, "user ada"));
        await CreateAsync(0, "ca --valid-for 10d");
        await CreateAsync(0, "node db1 --host *.db.example.com --host ::1");
        var first = await File.ReadAllTextAsync(_folder.File("db1.key"));

        Assert.Contains("--renew", await CreateAsync(1, "node db1 --host db1"));
        await CreateAsync(2, "node db1 --host db1:2551 --renew");
        Assert.Contains("of a node", await CreateAsync(1, "user db1 --renew"));
        await CreateAsync(0, "user ada");
        Assert.Contains("of a user", await CreateAsync(1, "node ada --host db2 --renew"));
        await CreateAsync(0, "user ada --renew");
        await CreateAsync(2, "user ca --renew");
        await CreateAsync(2, "user ../ada");
        await CreateAsync(1, "ca");

        Assert.Equal(first, await File.ReadAllTextAsync(_folder.File("db1.key")));
        using var node = X509Certificate2.CreateFromPemFile(_folder.File("db1.pem"), _folder.File("db1.key"));
        Assert.True(node.MatchesHostname("a.db.example.com") && node.NotAfter < DateTime.Now.AddDays(11));
        if (!OperatingSystem.IsWindows())
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(_folder.File("ca.key")));
    }

    [Theory]
    [InlineData(-1, 1, 0, null)]
    [InlineData(-9, 1, 0, "expires at")]
    [InlineData(-9, 1, 2, "has expired")]
    public void Warning_begins_in_the_last_fifth_of_a_short_life(int firstDay, int lastDay, int today, string? warning)
    {
        using var certificate = CertificateAuthority
            .Create("Cluster")
            .Certificate("node", ["localhost"], firstDay, lastDay);
        Assert.Equal(
            warning,
            CertificateExpiry.Describe(certificate, DateTimeOffset.UtcNow.AddDays(today))?[..(warning?.Length ?? 0)]
        );
    }

    private async Task<string> CreateAsync(int exitCode, string arguments)
    {
        using var output = new StringWriter();
        var actual = await Tkv.RunAsync(
            ["cert", "create", .. arguments.Split(' '), "--dir", _folder.Path],
            new InvocationConfiguration { Output = output, Error = output }
        );
        Assert.True(actual == exitCode, $"{arguments}: exit status {actual}: {output}");
        return output.ToString();
    }
}
