using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// The input ends inside an export. The import can't be resumed, because a new export has other lines.
/// </summary>
internal sealed class TruncatedExportException()
    : CommandException(
        Terminal.ExitCode.Failed,
        $"the export is truncated: it doesn't end with the line '{PairParser.EndMarker}'. Export the keys again"
    );
