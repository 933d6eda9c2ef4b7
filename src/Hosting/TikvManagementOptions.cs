namespace TiKvActors.Hosting;

/// <summary>What the console may do with the values of keys. It always shows keys.</summary>
public enum TikvDataAccess
{
    /// <summary>It shows no values.</summary>
    Off,

    /// <summary>It shows values.</summary>
    Read,

    /// <summary>It also writes and deletes keys.</summary>
    Write,
}

/// <summary>The options of <see cref="TikvEndpoints.MapTikvManagement"/>. Later changes have no effect.</summary>
public sealed record TikvManagementOptions
{
    /// <summary>Whether users may change the cluster, for example move leaders or remove stores.</summary>
    public bool AllowChanges { get; set; }

    /// <summary>What users may do with values.</summary>
    public TikvDataAccess Data { get; set; } = TikvDataAccess.Read;

    /// <summary>
    /// The name of a further authorization policy, without which a user sees no values and changes nothing. Null: all
    /// who may see the console may do what the other options allow.
    /// </summary>
    public string? AdminPolicy { get; set; }

    /// <summary>
    /// Whether everybody may call <c>alive</c> and <c>ready</c>, as Kubernetes and load balancers need to. These then
    /// answer with a status and no body.
    /// </summary>
    public bool AllowAnonymousProbes { get; set; }

    /// <summary>Whether everybody may read <c>metrics</c>. Metrics have no keys or values.</summary>
    public bool AllowAnonymousMetrics { get; set; }
}
