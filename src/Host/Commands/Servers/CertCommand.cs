using System.CommandLine;
using System.Globalization;
using TiKvActors.Host.Certificates;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Servers;

/// <summary>The commands <c>tkv cert create …</c>, which create a CA, and certificates for nodes and users.</summary>
internal static class CertCommand
{
    private static readonly TimeSpan _maxValidity = TimeSpan.FromDays(36_500);

    public static Command Create()
    {
        var folder = new Option<string>("--dir")
        {
            Description = "Directory of the CA and its certificates",
            HelpName = "DIR",
            DefaultValueFactory = _ => "certs",
            Recursive = true,
        };
        var create = new Command(
            "create",
            """
            Create a CA, or a certificate that it signs

            Example:
              tkv cert create ca
              tkv cert create node db1 --host db1.example.com --host 10.0.0.1
              tkv cert create user shop-app
            """
        )
        {
            folder,
            Ca(folder),
            Node(folder),
            Issuing(folder, "user", "a user, which is named USER in grants", "shop-app", _ => []),
        };
        return new Command("cert", "Create certificates for TLS\n\nExample: tkv cert create ca") { create };
    }

    private static Command Ca(Option<string> folder)
    {
        var validFor = ValidFor("3650d");
        var command = new Command("ca", "Create a CA: ca.pem, and its secret ca.key\n\nExample: tkv cert create ca")
        {
            validFor,
        };
        command.SetAction(parsed =>
        {
            var certificates = new CertificateDirectory(parsed.GetRequiredValue(folder));
            Report(parsed, certificates, CertificateDirectory.Ca, certificates.CreateCa(Read(parsed, validFor)));
        });
        return command;
    }

    private static Command Node(Option<string> folder)
    {
        var hosts = new Option<string[]>("--host")
        {
            Description =
                "Name or IP address by which nodes and clients reach the node; may be repeated, and may begin with *.",
            HelpName = "HOST",
            Required = true,
        };
        var command = Issuing(
            folder,
            "node",
            "a node or of a TiDB, which may do everything",
            "db1 --host 10.0.0.1",
            parsed => parsed.GetRequiredValue(hosts)
        );
        command.Add(hosts);
        return command;
    }

    private static Command Issuing(
        Option<string> folder,
        string kind,
        string owner,
        string example,
        Func<ParseResult, string[]> hosts
    )
    {
        var name = new Argument<string>(kind.ToUpperInvariant())
        {
            Description = "Common name of the certificate, and name of its files",
        };
        var validFor = ValidFor("365d");
        var renew = new Option<bool>("--renew")
        {
            Description = "Replace the files if they exist; the old certificate stays valid",
        };
        var command = new Command(
            kind,
            $"Create the certificate of {owner}\n\nExample: tkv cert create {kind} {example}"
        )
        {
            name,
            validFor,
            renew,
        };
        command.SetAction(parsed =>
        {
            var certificates = new CertificateDirectory(parsed.GetRequiredValue(folder));
            var given = parsed.GetRequiredValue(name);
            if (certificates.Has(given) && given != CertificateDirectory.Ca && !parsed.GetValue(renew))
                throw new CommandException(
                    ExitCode.Failed,
                    $"{certificates.CertificateFile(given)} exists: replace it with --renew"
                );
            Report(parsed, certificates, given, certificates.Issue(given, hosts(parsed), Read(parsed, validFor)));
        });
        return command;
    }

    private static Option<string> ValidFor(string byDefault) =>
        new("--valid-for")
        {
            Description = "Time until it expires, such as 90d",
            HelpName = "TIME",
            DefaultValueFactory = _ => byDefault,
        };

    private static TimeSpan Read(ParseResult parsed, Option<string> validFor)
    {
        var time = DurationOption.Parse(validFor.Name, parsed.GetRequiredValue(validFor));
        return time > TimeSpan.Zero && time <= _maxValidity
            ? time
            : throw new CommandException(ExitCode.BadUsage, $"{validFor.Name} must be from 1s to {_maxValidity.Days}d");
    }

    private static void Report(
        ParseResult parsed,
        CertificateDirectory certificates,
        string name,
        DateTimeOffset end
    ) =>
        parsed.InvocationConfiguration.Output.Write(
            string.Create(
                CultureInfo.InvariantCulture,
                $"wrote {certificates.CertificateFile(name)} and {certificates.KeyFile(name)}, "
                    + $"valid until {end.UtcDateTime:u}\n"
            )
        );
}
