using System.CommandLine;
using System.CommandLine.Parsing;
using System.Net.Sockets;
using TiKvActors.Host.Terminal;
using TiKvActors.Node.Grpc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Host.Commands.Common;

/// <summary>The option <c>--data</c>, with which a command reaches the private node of an application.</summary>
internal sealed class DataDirectoryOption : Option<string?>
{
    private const string OptionName = "--data";

    public DataDirectoryOption(Option endpoint)
        : base(OptionName)
    {
        Description = "Data directory of a node that is private or stopped, instead of --endpoint";
        HelpName = "DIR";
        Recursive = true;
        Validators.Add(result =>
        {
            if (result.GetResult(endpoint) is not null)
                result.AddError($"give only one of {OptionName} and {endpoint.Name}");
            else if (result.Tokens is [{ Value: "" }])
                result.AddError($"{OptionName} is empty");
        });
    }

    /// <summary>Returns the directory of the command that is to run; null if it has none.</summary>
    public static string? Read(ParseResult parsed)
    {
        // Otherwise the command line asks for help or for completions.
        if (parsed.Action != parsed.CommandResult.Command.Action)
            return null;
        for (var command = parsed.CommandResult; command is not null; command = command.Parent as CommandResult)
        {
            if (command.Command.Options.OfType<DataDirectoryOption>().FirstOrDefault() is { } option)
                return parsed.GetValue(option);
        }

        return null;
    }

    /// <summary>Returns the socket of the node that runs in a directory.</summary>
    /// <exception cref="CommandException">No private node runs there.</exception>
    /// <exception cref="UnauthorizedAccessException">The directory belongs to another user.</exception>
    public static string FindSocket(string directory)
    {
        var socket = PrivateSocket.Find(directory);
        if (!StoreEngines.Exist(directory))
            throw new CommandException(
                ExitCode.BadUsage,
                $"{OptionName} {directory}: this is not the data directory of a node"
            );
        if (socket is null)
            throw new CommandException(
                ExitCode.Failed,
                $"{OptionName} {directory}: a node uses it, but has no socket here. It may be starting or stopping. "
                    + "If it runs in a container or on another machine, run the command there. "
                    + "If it has ports, give PD's address with --endpoint"
            );
        try
        {
            return new UnixDomainSocketEndPoint(socket).ToString();
        }
        catch (ArgumentOutOfRangeException)
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"{OptionName} {directory}: the path is too long for a socket. Go there, and give {OptionName} ."
            );
        }
    }
}
