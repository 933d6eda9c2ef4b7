using System.Globalization;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Playground;

/// <summary>
/// Executes the lines on a playground's standard input, which stop and start nodes and sites, and partition sites.
/// </summary>
/// <param name="links">Null if the playground has no sites.</param>
internal sealed class PlaygroundPrompt(
    IReadOnlyList<IPlaygroundNode> nodes,
    SiteLinks? links,
    PlaygroundOptions options,
    Output output
)
{
    /// <summary>
    /// Executes commands until it is cancelled. Without a terminal standard input may be closed immediately, which
    /// doesn't end the cluster.
    /// </summary>
    public async Task RunAsync(TextReader commands, CancellationToken cancellation)
    {
        try
        {
            while (await commands.NextLineAsync(cancellation) is { } line)
                await ExecuteAsync(line.Split(' ', StringSplitOptions.RemoveEmptyEntries)).WaitAsync(cancellation);
            await Task.Delay(Timeout.Infinite, cancellation);
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // Ctrl-C or SIGTERM: the normal way to end.
        }
    }

    private async Task ExecuteAsync(string[] words)
    {
        switch (words)
        {
            case ["stop", var name] when Find(name) is [_, ..] named:
                await ChangeAsync(named, node => node.StopAsync());
                break;
            case ["kill", var name] when Find(name) is [NodeProcess, ..] named:
                await ChangeAsync(named, node => ((NodeProcess)node).KillAsync());
                break;
            case ["kill", _] when !options.Processes:
                output.Message("tkv: only a playground with --processes can kill nodes");
                break;
            case ["start", var name] when Find(name) is [_, ..] named:
                await ChangeAsync(named, StartAsync);
                break;
            case ["cut", var site] when IsSite(site):
                links!.Cut(site);
                output.Message($"site {site} is cut off from the others");
                break;
            case ["heal", var site] when IsSite(site):
                links!.Heal(site);
                output.Message($"site {site} is connected again");
                break;
            case [_, ..]:
                output.Message(
                    $"tkv: '{string.Join(' ', words)}': enter 'stop N' or 'start N', with N from 1 to {nodes.Count}"
                        + (
                            options.Sites is { } sites
                                ? $"; or stop, start, cut or heal a site: {string.Join(", ", sites.Names)}"
                                : ""
                        )
                );
                break;
        }
    }

    private bool IsSite(string name) => options.Sites?.Names.Contains(name) == true;

    /// <summary>Returns the node with this number, or the nodes of the site with this name.</summary>
    private List<IPlaygroundNode> Find(string name) =>
        [
            .. nodes.Where(n =>
                name == n.Number.ToString(CultureInfo.InvariantCulture) || name == options.Sites?.SiteOf(n.Number)
            ),
        ];

    private async Task StartAsync(IPlaygroundNode node)
    {
        await node.StartAsync();
        // A node in a partitioned site can't serve. Waiting for it would keep the prompt from reading 'heal'.
        if (links is null)
            await node.ClientsServedAsync();
    }

    private async Task ChangeAsync(List<IPlaygroundNode> named, Func<IPlaygroundNode, Task> change)
    {
        try
        {
            await Task.WhenAll(named.Select(change));
        }
        catch (Exception e)
        {
            // The other stores keep running.
            output.Message($"tkv: {ExitCodeMapper.Describe(e).Message}");
            return;
        }

        foreach (var node in named)
        {
            var process = node is { IsRunning: true, ProcessId: { } id } ? $" (process {id})" : "";
            // Name the address, by which the store is found in the lists of the cluster. Its id may differ from its
            // number.
            output.Message(
                $"node {node.Number} is {(node.IsRunning ? "running" : "stopped")}{process}: {node.Endpoint}"
            );
        }

        // The user has probably opened the console of the first store.
        if (
            nodes.FirstOrDefault(n => n.IsRunning) is { } next
            && next.Number > named[0].Number
            && PlaygroundAddress.ManagementOf(next.Number, options) is { Enabled: true } console
        )
        {
            output.Message($"the console is now at {console.Url}");
        }
    }
}
