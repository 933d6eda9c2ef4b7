using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Settings;

/// <summary>
/// The settings of PD and of single stores that an administrator can change at run time. Changes are durable.
/// </summary>
/// <param name="initial">The settings of the configuration file.</param>
internal sealed class RuntimeSettings(SchedulingConfig initial, StoreTable stores, MaxReplicasSetting replicas)
{
    /// <summary>The values that differ from the configuration file. PD's own have the store id 0.</summary>
    private readonly Dictionary<(ulong StoreId, string Name), string> _values = [];

    private SchedulingConfig? _current;

    public SchedulingConfig Current => _current ?? initial;

    /// <summary>The events that record differences from the configuration file.</summary>
    public IEnumerable<SettingChanged> Changes =>
        _values.Select(s => new SettingChanged
        {
            StoreId = s.Key.StoreId,
            Name = s.Key.Name,
            Value = s.Value,
        });

    public void Apply(SettingChanged changed)
    {
        var key = (changed.StoreId, changed.Name);
        if (changed.Value.Length == 0)
            _values.Remove(key);
        else
            _values[key] = changed.Value;
        if (changed.StoreId == 0)
            Refresh();
        else
            stores.Set(changed.StoreId, PolicyWith(changed.StoreId, "", ""));
    }

    /// <summary>
    /// Computes <see cref="Current"/> again. Must also be called when the number of replicas has changed.
    /// </summary>
    public void Refresh()
    {
        _current = ConfigWith("", "") with { MaxReplicas = replicas.Enforced, AwaitsStores = replicas.AwaitsStores };
        stores.MaxStoreDownTime = _current.MaxStoreDownTime;
    }

    internal void Get(GetSettingsRequest request, PdCall<GetSettingsResponse> call)
    {
        if (request.StoreId == 0)
            call.Response.Settings.AddRange(DescribePd());
        else if (stores.Find(request.StoreId) is { } store)
            call.Response.Settings.AddRange(DescribeStore(store));
        else
            call.FailNoStore(request.StoreId);
    }

    internal void Change(ChangeSettingRequest request, PdCall<ChangeSettingResponse> call)
    {
        if (request.StoreId == 0 && request.Name == SchedulingSettings.MaxReplicas)
        {
            // An empty value is the one of the configuration file, as for every setting.
            if (request.Value.Length == 0)
                replicas.Reset(call);
            else if (uint.TryParse(request.Value, out var count) && count > 0)
                replicas.Set(count, call);
            else
                call.FailInvalid($"{request.Value} is not valid: it must be a number, at least 1");
        }
        else if (request.StoreId != 0 && stores.Find(request.StoreId) is null)
        {
            call.FailNoStore(request.StoreId);
        }
        else if (Validate(request) is { } reason)
        {
            call.FailInvalid(reason);
        }
        else if (_values.GetValueOrDefault((request.StoreId, request.Name), "") != request.Value)
        {
            call.Events.Add(
                new SettingChanged
                {
                    StoreId = request.StoreId,
                    Name = request.Name,
                    Value = request.Value,
                }
            );
        }
    }

    /// <returns>Null if the setting exists and may have this value.</returns>
    private string? Validate(ChangeSettingRequest request)
    {
        try
        {
            SchedulingSettings.CheckName(request.Name, isOfStore: request.StoreId != 0);
            if (request.StoreId == 0)
                SchedulingSettings.Check(ConfigWith(request.Name, request.Value), stores.DisconnectTime);
            else
                PolicyWith(request.StoreId, request.Name, request.Value);
            return null;
        }
        catch (ArgumentException e)
        {
            return e.Message;
        }
    }

    /// <summary>
    /// Returns the settings with another value for one of them. An empty value means that of the configuration file.
    /// </summary>
    private SchedulingConfig ConfigWith(string name, string value) =>
        ValuesWith(0, name, value).Aggregate(initial, (c, s) => SchedulingSettings.Change(c, s.Name, s.Value));

    private PerStoreSettings PolicyWith(ulong storeId, string name, string value) =>
        ValuesWith(storeId, name, value)
            .Aggregate(PerStoreSettings.Default, (p, s) => SchedulingSettings.Change(p, s.Name, s.Value));

    private IEnumerable<(string Name, string Value)> ValuesWith(ulong storeId, string name, string value)
    {
        var values = _values
            .Where(s => s.Key.StoreId == storeId && s.Key.Name != name)
            .Select(s => (s.Key.Name, s.Value));
        return value.Length == 0 ? values : values.Append((name, value));
    }

    private IEnumerable<PdSetting> DescribePd() =>
        SchedulingSettings
            .OfPd.Select(s => Describe(s, Current, initial))
            .Prepend(
                new PdSetting
                {
                    Name = SchedulingSettings.MaxReplicas,
                    Value = $"{replicas.Wanted}",
                    InitialValue = $"{replicas.Initial}",
                    Description = "voters of each region",
                }
            );

    private IEnumerable<PdSetting> DescribeStore(Store store)
    {
        var policy = stores.PolicyOf(store.Id);
        var own = store.Labels.DistinctBy(l => l.Key).ToDictionary(l => l.Key, l => l.Value);
        var labels = own
            .Keys.Union(policy.Labels.Keys)
            .Order(StringComparer.Ordinal)
            .Select(key => new PdSetting
            {
                Name = SchedulingSettings.LabelName(key),
                Value = stores.LabelOf(store.Id, key),
                InitialValue = own.GetValueOrDefault(key, ""),
                Description = "a label of the store",
            });
        return SchedulingSettings.OfStore.Select(s => Describe(s, policy, PerStoreSettings.Default)).Concat(labels);
    }

    private static PdSetting Describe<T>(SchedulingSetting<T> setting, T current, T initial) =>
        new()
        {
            Name = setting.Name,
            Value = setting.Read(current),
            InitialValue = setting.Read(initial),
            Description = setting.Description,
        };
}
