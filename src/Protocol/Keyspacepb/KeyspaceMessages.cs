using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol.Keyspacepb;

internal sealed partial class LoadKeyspaceRequest : IPdRequest;

internal sealed partial class LoadKeyspaceByIDRequest : IPdRequest;

internal sealed partial class LoadKeyspaceResponse : IPdResponse;

internal sealed partial class UpdateKeyspaceStateRequest : IPdRequest;

internal sealed partial class UpdateKeyspaceStateResponse : IPdResponse;

internal sealed partial class GetAllKeyspacesRequest : IPdRequest;

internal sealed partial class GetAllKeyspacesResponse : IPdResponse;
