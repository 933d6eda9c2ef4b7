using System.IO.Pipelines;

namespace TiKvActors.Actors.Workarounds;

internal sealed record DuplexPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;
