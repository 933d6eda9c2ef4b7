using Google.Protobuf;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Placement;

/// <summary>The part of PD that manages keyspaces (docs/internals/architecture.md), and the kind of keys in a cluster without keyspaces.</summary>
internal sealed partial class PdState
{
    private readonly Keyspaces _keyspaces = new();

    /// <summary>Whether the keys are raw or transactional. Set only in API mode v1, by the first write.</summary>
    private KeyKind _keyKind;

    /// <summary>The maximum number of split keys in one split command.</summary>
    private const int MaxSplitKeys = 32;

    /// <summary>
    /// Returns the keys at which to split the region so that it doesn't span keyspaces, or ranges with different placement rules. Clients scan a keyspace
    /// region by region, and some expect the last region to end with the keyspace. The result depends only on the region, the keyspaces and the rules, so
    /// a lost split command is simply decided again.
    /// </summary>
    private List<ByteString> BordersIn(Region region)
    {
        var keyspaces = SplitsKeyspaces ? _keyspaces.BoundsIn(region, MaxSplitKeys) : [];
        if (_placement.All.Count == 0)
            return [.. keyspaces];
        return [.. keyspaces.Union(_placement.BoundsIn(region)).Order(Comparer<ByteString>.Create(KeyRanges.Compare)).Take(MaxSplitKeys)];
    }

    private bool SplitsKeyspaces => config.SplitsKeyspaces && ApiVersion == APIVersion.V2;

    /// <param name="wall">Milliseconds since 1970 UTC.</param>
    /// <returns>Null if the message is none of these requests.</returns>
    private PdDecision? ProcessKeyspaces(object command, long wall) => command switch
    {
        LoadKeyspaceRequest request =>
            WhenBootstrapped<LoadKeyspaceResponse>(request, (a, _) => Show(a, _keyspaces.Find(request.Name), $"named {request.Name}")),
        LoadKeyspaceByIDRequest request =>
            WhenBootstrapped<LoadKeyspaceResponse>(request, (a, _) => Show(a, _keyspaces.Find(request.Id), $"with id {request.Id}")),
        GetAllKeyspacesRequest request => WhenBootstrapped<GetAllKeyspacesResponse>(request, (a, _) => a.Keyspaces.AddRange(
            _keyspaces.All.Where(k => k.Id >= request.StartId)
                .Take(request.Limit == 0 ? int.MaxValue : (int)Math.Min(request.Limit, int.MaxValue)))),
        CreateKeyspaceRequest request => WhenBootstrapped<CreateKeyspaceResponse>(request, (a, e) => Decide(request, a, e, wall)),
        UpdateKeyspaceStateRequest request => WhenBootstrapped<UpdateKeyspaceStateResponse>(request, (a, e) => Decide(request, a, e, wall)),
        ChooseKeyKindRequest request => WhenBootstrapped<ChooseKeyKindResponse>(request, (a, e) => Decide(request, a, e)),
        _ => null,
    };

    private void Decide(ChooseKeyKindRequest request, ChooseKeyKindResponse answer, List<IMessage> events)
    {
        if (ApiVersion != APIVersion.V1 || request.KeyKind == KeyKind.Unknown)
        {
            answer.Header = Fail(ErrorType.InvalidValue, "the kind of keys can be chosen only in API mode v1, and must be raw or transactional");
            return;
        }

        answer.KeyKind = _keyKind == KeyKind.Unknown ? request.KeyKind : _keyKind;
        if (_keyKind == KeyKind.Unknown)
            events.Add(new KeyKindChosen { KeyKind = request.KeyKind });
    }

    private void Show(LoadKeyspaceResponse answer, KeyspaceMeta? keyspace, string which)
    {
        answer.Keyspace = keyspace;
        if (keyspace is null)
            answer.Header = NoKeyspace(which);
    }

    private ResponseHeader NoKeyspace(string which) => Fail(ErrorType.EntryNotFound, $"there is no keyspace {which}");

    private void Decide(CreateKeyspaceRequest request, CreateKeyspaceResponse answer, List<IMessage> events, long wall)
    {
        if (ApiVersion != APIVersion.V2)
        {
            var mode = ApiVersion.ToString().ToLowerInvariant();
            answer.Header = Fail(ErrorType.InvalidValue, $"keyspaces need API mode v2, but the cluster has API mode {mode}");
        }
        else if (Keyspaces.WhyNoName(request.Name) is { } why)
        {
            answer.Header = Fail(ErrorType.InvalidValue, why);
        }
        else if (_keyspaces.Find(request.Name) is { } there)
        {
            answer.Header = Fail(ErrorType.DuplicatedEntry, $"keyspace {there.Name} exists already, with id {there.Id}");
        }
        else if (_keyspaces.New(request.Name, wall / 1000) is not { } created)
        {
            answer.Header = Fail(ErrorType.Unknown, $"all {KeyspaceId.MaxValue + 1} keyspace ids are in use");
        }
        else
        {
            answer.Keyspace = created;
            events.Add(new KeyspaceChanged { Keyspace = created });
        }
    }

    private void Decide(UpdateKeyspaceStateRequest request, UpdateKeyspaceStateResponse answer, List<IMessage> events, long wall)
    {
        if (_keyspaces.Find(request.Id) is not { } keyspace)
        {
            answer.Header = NoKeyspace($"with id {request.Id}");
        }
        else if (Keyspaces.WhyNotChange(keyspace, request.State) is { } why)
        {
            answer.Header = Fail(ErrorType.Unknown, why);
        }
        else if (keyspace.State == request.State)
        {
            answer.Keyspace = keyspace;
        }
        else
        {
            answer.Keyspace = keyspace.Clone();
            (answer.Keyspace.State, answer.Keyspace.StateChangedAt) = (request.State, wall / 1000);
            events.Add(new KeyspaceChanged { Keyspace = answer.Keyspace });
        }
    }
}
