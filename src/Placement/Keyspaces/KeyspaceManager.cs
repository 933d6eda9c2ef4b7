using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Keyspacepb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Keyspaces;

/// <summary>Finds and creates keyspaces, and changes their states (docs/internals/architecture.md).</summary>
internal sealed class KeyspaceManager(ClusterInfo cluster, KeyspaceTable keyspaces, LostKeyspaceGuard guard)
{
    public void LoadByName(LoadKeyspaceRequest request, PdCall<LoadKeyspaceResponse> call)
    {
        if (keyspaces.Find(request.Name) is { } keyspace)
            call.Response.Keyspace = keyspace;
        else
            call.FailNoKeyspace(request.Name);
    }

    public void LoadById(LoadKeyspaceByIDRequest request, PdCall<LoadKeyspaceResponse> call)
    {
        if (keyspaces.Find(request.Id) is { } keyspace)
            call.Response.Keyspace = keyspace;
        else
            call.FailNoKeyspace(request.Id);
    }

    public void GetAll(GetAllKeyspacesRequest request, PdCall<GetAllKeyspacesResponse> call)
    {
        var limit = request.Limit == 0 ? int.MaxValue : (int)Math.Min(request.Limit, int.MaxValue);
        call.Response.Keyspaces.AddRange(keyspaces.All.Where(k => k.Id >= request.StartId).Take(limit));
    }

    public void Create(CreateKeyspaceRequest request, PdCall<CreateKeyspaceResponse> call)
    {
        var name = request.WithId?.Name ?? request.Name;
        var id = request.WithId?.Id ?? keyspaces.NextId;
        if (cluster.ApiVersion != APIVersion.V2)
        {
            var mode = cluster.ApiVersion.ToString().ToLowerInvariant();
            call.FailInvalid($"keyspaces need API mode v2, but the cluster has API mode {mode}");
        }
        else if (KeyspaceTable.ValidateName(name) is { } reason)
        {
            call.FailInvalid(reason);
        }
        else if (keyspaces.Find(name) is { } existing)
        {
            call.Fail(ErrorType.DuplicatedEntry, $"keyspace {existing.Name} already exists, with id {existing.Id}");
        }
        else if (keyspaces.Find(id) is { } owner)
        {
            call.FailInvalid($"id {id} belongs to keyspace {owner.Name}");
        }
        // The highest id stays unused: TiKV's clients would end its ranges beyond the keyspace keys.
        else if (id >= KeyspaceKeys.MaxId)
        {
            call.Fail(
                ErrorType.Unknown,
                request.WithId is null
                    ? $"all {KeyspaceKeys.MaxId} keyspace ids are in use"
                    : $"a keyspace's id must be below {KeyspaceKeys.MaxId}"
            );
        }
        else
        {
            guard.Check(name, id, isChosen: request.WithId is not null, call);
            if (call.HasFailed)
                return;
            var created = new KeyspaceMeta
            {
                Id = id,
                Name = name,
                CreatedAt = call.Wall / 1000,
                StateChangedAt = call.Wall / 1000,
            };
            call.Response.Keyspace = created;
            call.Events.Add(new KeyspaceChanged { Keyspace = created });
        }
    }

    public void UpdateState(UpdateKeyspaceStateRequest request, PdCall<UpdateKeyspaceStateResponse> call)
    {
        if (keyspaces.Find(request.Id) is not { } keyspace)
        {
            call.FailNoKeyspace(request.Id);
        }
        else if (KeyspaceTable.ValidateStateChange(keyspace, request.State) is { } reason)
        {
            call.Fail(ErrorType.Unknown, reason);
        }
        else if (keyspace.State == request.State)
        {
            call.Response.Keyspace = keyspace;
        }
        else
        {
            var changed = keyspace.Clone();
            changed.State = request.State;
            changed.StateChangedAt = call.Wall / 1000;
            call.Response.Keyspace = changed;
            call.Events.Add(new KeyspaceChanged { Keyspace = changed });
        }
    }
}
