using Akka.Actor.Setup;
using Akka.Event;

namespace TiKvActors.Actors.Nodes;

/// <summary>Lets a node's host reject log levels, for example those that its logger would drop.</summary>
/// <param name="validate">
/// Returns why the node can't log at a level, with the remedy; null if it can. Called on any thread.
/// </param>
internal sealed class LogLevelGuard(Func<LogLevel, string?> validate) : Setup
{
    internal string? Validate(LogLevel level) => validate(level);
}
