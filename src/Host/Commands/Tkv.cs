using System.CommandLine;
using System.Text;
using TiKvActors.Host.Commands.Backups;
using TiKvActors.Host.Commands.Bench;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Commands.Data;
using TiKvActors.Host.Commands.Monitoring;
using TiKvActors.Host.Commands.Servers;
using TiKvActors.Host.Server;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands;

/// <summary>
/// The root of the program: parses the command line, runs the command, and turns every failure into a message and an
/// exit status.
/// </summary>
internal static class Tkv
{
    public static Task<int> RunAsync(
        string[] args,
        InvocationConfiguration io,
        CancellationToken cancellation = default
    ) => RunAsync(Root(), args, io, cancellation);

    /// <summary>Runs a command line of this process with its standard streams.</summary>
    internal static async Task<int> RunOnConsoleAsync(Command root, string[] args)
    {
        // Use UTF-8 for keys and values in every locale: the locale's own character set may lack some of their
        // characters.
        Console.InputEncoding = Console.OutputEncoding = new UTF8Encoding(encoderShouldEmitUTF8Identifier: false);
        if (Utf8InputValidator.FindEncodingError(args) is { } encodingError)
        {
            Console.Error.Write($"tkv: {encodingError}\n");
            return ExitCode.BadUsage;
        }

        // A node must not wait for the reader of its output.
        var runsNode = args is ["server" or "playground", ..];
        return await RunAsync(
            root,
            args,
            new InvocationConfiguration
            {
                Output = runsNode ? new QueuedConsoleWriter(Console.Out) : Console.Out,
                Error = runsNode ? new QueuedConsoleWriter(Console.Error) : Console.Error,
                ProcessTerminationTimeout = TimeSpan.FromSeconds(30),
            }
        );
    }

    internal static async Task<int> RunAsync(
        Command root,
        string[] args,
        InvocationConfiguration io,
        CancellationToken cancellation = default
    )
    {
        io.EnableDefaultExceptionHandler = false;
        var parsed = root.Parse(
            args,
            new ParserConfiguration { EnablePosixBundling = false, ResponseFileTokenReplacer = null }
        );
        // An unknown option shifts the arguments after it, so other errors would mislead.
        string[] errors = UnknownOptions.FindError(parsed, args) is { } unknown
            ? [unknown]
            : [.. parsed.Errors.Select(error => NumberOptions.DescribeError(error) ?? error.Message)];
        if (errors.Length > 0)
        {
            foreach (var error in errors)
                io.Error.Write($"tkv: {error}\n");
            io.Error.Write($"tkv: '{CommandHelp.Path(parsed.CommandResult.Command)} --help' shows the usage\n");
            return ExitCode.BadUsage;
        }

        try
        {
            io.ProcessTerminationTimeout += ServerCommand.StopWaitOf(parsed);
            await using var node = await TemporaryNode.StartIfStoppedAsync(parsed, io.Error, cancellation);
            return await parsed.InvokeAsync(io, cancellation);
        }
        catch (Exception e)
        {
            var (exitCode, message) = ExitCodeMapper.Describe(e);
            io.Error.Write($"tkv: {message}\n");
            return exitCode;
        }
    }

    internal static RootCommand Root()
    {
        var root = new RootCommand(
            "TiKvActors: a distributed key-value store with TiKV's data model\n\n"
                + "Example: tkv playground, then in a second terminal: tkv raw put hello world"
        );
        root.AddGroup(
            "Run a cluster",
            PlaygroundCommand.Create(),
            PlaygroundCommand.CreateNode(),
            ServerCommand.Create(),
            CertCommand.Create()
        );
        root.AddGroup(
            "Read and write",
            RawCommand.Create(),
            TxnCliCommand.Create(),
            TableCommand.Create(),
            QueueCommand.Create(),
            JournalCommand.Create(),
            new WatchCommand().Create()
        );
        root.AddGroup(
            "Operate",
            CtlCommand.Create(),
            ConsoleCommand.Create(),
            new BackupCommand().CreateBackup(),
            new BackupCommand().CreateRestore()
        );
        root.AddGroup("Tools", BenchCommand.Create(), CompletionCommand.Create());
        root.AddGroup(
            "Work on the repository",
            PlaceholderCommands.Create("test", "Run the tests"),
            PlaceholderCommands.Create("sim", "Run the deterministic simulation"),
            PlaceholderCommands.Create("stress", "Start a cluster, and check it under faults and load"),
            PlaceholderCommands.Create("measure", "Run the benchmarks, such as the comparison with etcd"),
            PlaceholderCommands.Create("docs", "Build the documentation as a web site"),
            PlaceholderCommands.Create("pack", "Write the NuGet packages and the archives of the program")
        );
        CommandHelp.AddTo(root);
        return root;
    }
}
