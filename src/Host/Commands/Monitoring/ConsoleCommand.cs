using System.CommandLine;
using System.ComponentModel;
using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Management;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Lifecycle;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Monitoring;

/// <summary>The command <c>tkv console</c>, which opens the management console in a browser.</summary>
internal static class ConsoleCommand
{
    private const int DefaultPort = 8558;

    private static readonly TimeSpan _connectTimeout = TimeSpan.FromSeconds(5);

    public static Command Create()
    {
        var tls = new TlsOptions();
        var node = new Argument<string>("NODE")
        {
            Description = "HOST[:PORT] of the management port of any node",
            DefaultValueFactory = _ => $"127.0.0.1:{DefaultPort}",
        };
        var port = new Option<ushort>("--port")
        {
            Description = "Port of the local proxy (default: any free port)",
            HelpName = "N",
        };
        var noBrowser = new Option<bool>("--no-browser") { Description = "Only print the address" };
        var command = new Command(
            "console",
            "Open the management console in a browser\n\n"
                + "With TLS, the command runs a proxy on this machine until Ctrl-C, "
                + "so that the browser needs no certificate.\n\n"
                + "Example: tkv console node1 --cacert ca.pem --cert admin.pem --key admin.key"
        )
        {
            node,
            port,
            noBrowser,
        };
        tls.AddTo(command);
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = CommonOptions.TextOutput(parsed);
                var files = tls.Read(parsed);
                var target = UrlOf(parsed.GetRequiredValue(node), files);
                using var client = new HttpMessageInvoker(NewHandler(files));
                await CheckAsync(client, target, cancellation);
                await using var proxy = files is null
                    ? null
                    : await ConsoleProxy.StartAsync(target, client, parsed.GetValue(port));
                var url = proxy?.Url ?? $"{target}";
                output.Line(url);
                if (!parsed.GetValue(noBrowser))
                    OpenBrowser(url, output);
                if (proxy is not null)
                    output.Message(
                        $"forwarding to {target}; the address works for one browser, and Ctrl-C stops the proxy"
                    );
                output.Flush();
                if (proxy is not null)
                    await Task.Delay(Timeout.Infinite, cancellation)
                        .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return ExitCode.Done;
            }
        );
        return command;
    }

    private static Uri UrlOf(string node, TikvTlsOptions? tls)
    {
        var address = node.Split("://")[^1].TrimEnd('/');
        var parts = NetworkAddress.Split(address) ?? NetworkAddress.Split(NetworkAddress.Join(address, DefaultPort));
        return parts is { } server && Uri.CheckHostName(server.Host) != UriHostNameType.Unknown
            ? new Uri($"{(tls is null ? "http" : "https")}://{NetworkAddress.Join(server.Host, server.Port)}/")
            : throw new CommandException(
                ExitCode.BadUsage,
                $"\"{node}\" is not the address of a node: write HOST or HOST:PORT"
            );
    }

    private static SocketsHttpHandler NewHandler(TikvTlsOptions? tls) =>
        new()
        {
            UseProxy = false,
            UseCookies = false,
            AllowAutoRedirect = false,
            ConnectTimeout = _connectTimeout,
            ConnectCallback = tls?.ForHttp(),
        };

    /// <summary>Checks the address and the certificates now, because a browser would not say what is wrong.</summary>
    private static async Task CheckAsync(HttpMessageInvoker client, Uri target, CancellationToken cancellation)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(_connectTimeout);
        try
        {
            using var request = new HttpRequestMessage(HttpMethod.Get, new Uri(target, "alive"));
            using var response = await client.SendAsync(request, timeout.Token);
            response.EnsureSuccessStatusCode();
        }
        catch (Exception e)
            when (e is HttpRequestException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            var hint =
                target.Scheme == "http"
                    ? "If it uses TLS, give --cacert, --cert and --key."
                    : "Do both sides trust each other?";
            throw new CommandException(
                ExitCode.Failed,
                $"no console at {target} "
                    + $"({(e is HttpRequestException ? e.GetBaseException().Message : "no response")}). "
                    + $"Is this a node's management port, usually {DefaultPort}? {hint}"
            );
        }
    }

    private static void OpenBrowser(string url, Output output)
    {
        try
        {
            Process.Start(new ProcessStartInfo(url) { UseShellExecute = true })?.Dispose();
        }
        catch (Win32Exception)
        {
            output.Message("no browser could be started: open the address yourself");
        }
    }
}
