using Microsoft.AspNetCore.Components;
using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;

namespace TiKvActors.WebConsole.Components;

/// <summary>A page that checks its parameters, reads from the cluster, and is then rendered once.</summary>
public abstract class ConsolePage : ComponentBase
{
    [Parameter, EditorRequired]
    public ConsoleRequest ConsoleRequest { get; set; } = null!;

    private protected ClusterReport Report => ConsoleRequest.Report;

    public sealed override async Task SetParametersAsync(ParameterView parameters)
    {
        parameters.SetParameterProperties(this);
        ReadQuery();
        ConsoleRequest.Query.RefuseUnknown();
        await LoadAsync();
        await base.SetParametersAsync(ParameterView.Empty);
    }

    /// <summary>Reads all parameters that the page has. Others are refused.</summary>
    protected virtual void ReadQuery() { }

    /// <summary>Reads what the page shows. A page of the database begins with the report.</summary>
    protected abstract Task LoadAsync();
}
