using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol;

public sealed partial class CheckReadsRequest : IRegionRequest;

public sealed partial class CheckReadsResponse : IKeyErrorResponse;
