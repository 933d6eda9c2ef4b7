using Google.Protobuf;
using TiKvActors.Placement.Schedulers;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement;

/// <summary>The part of PD that changes its settings and schedulers at run time. Changes are durable.</summary>
internal sealed partial class PdState
{
    /// <summary>The values that differ from the configuration file.</summary>
    private readonly Dictionary<(ulong StoreId, string Name), string> _settings = [];

    /// <summary>The current settings.</summary>
    private SchedulingConfig Scheduling { get; set; } = config.Scheduling;

    private void Apply(SettingChanged changed)
    {
        var key = (changed.StoreId, changed.Name);
        if (changed.Value.Length == 0)
            _settings.Remove(key);
        else
            _settings[key] = changed.Value;
        if (changed.StoreId == 0)
        {
            UseSettings();
            return;
        }

        _stores.Set(changed.StoreId, PolicyWith(changed.StoreId, "", ""));
        RestartPatrol();
    }

    private void UseSettings()
    {
        Scheduling = SettingsWith("", "") with { MaxReplicas = EnforcedReplicas };
        _stores.MaxStoreDownTime = Scheduling.MaxStoreDownTime;
        RestartPatrol();
    }

    /// <summary>Returns the settings as they would be with another value for one of them. An empty value means that of the configuration file.</summary>
    private SchedulingConfig SettingsWith(string name, string value) =>
        ValuesWith(0, name, value).Aggregate(config.Scheduling, (c, s) => SchedulingSettings.Change(c, s.Name, s.Value));

    private StorePolicy PolicyWith(ulong storeId, string name, string value) =>
        ValuesWith(storeId, name, value).Aggregate(StorePolicy.Default, (p, s) => SchedulingSettings.Change(p, s.Name, s.Value));

    private IEnumerable<(string Name, string Value)> ValuesWith(ulong storeId, string name, string value)
    {
        var values = _settings.Where(s => s.Key.StoreId == storeId && s.Key.Name != name).Select(s => (s.Key.Name, s.Value));
        return value.Length == 0 ? values : values.Append((name, value));
    }

    private void Show(GetSettingsRequest request, GetSettingsResponse answer)
    {
        if (request.StoreId == 0)
        {
            answer.Settings.Add(new PdSetting
            {
                Name = SchedulingSettings.MaxReplicas,
                Value = $"{Replicas}",
                InitialValue = $"{config.InitialStores}",
                Description = "voters of each region",
            });
            answer.Settings.AddRange(SchedulingSettings.OfPd.Select(s => Describe(s, Scheduling, config.Scheduling)));
        }
        else if (_stores.Find(request.StoreId) is not { } store)
        {
            answer.Header = Fail(ErrorType.EntryNotFound, $"there is no store {request.StoreId}");
        }
        else
        {
            answer.Settings.AddRange(SchedulingSettings.OfStore.Select(s => Describe(s, _stores.PolicyOf(store.Id), StorePolicy.Default)));
            var own = store.Labels.ToDictionary(l => l.Key, l => l.Value);
            answer.Settings.AddRange(own.Keys.Union(_stores.PolicyOf(store.Id).Labels.Keys).Order(StringComparer.Ordinal).Select(key => new PdSetting
            {
                Name = SchedulingSettings.LabelName(key),
                Value = _stores.LabelOf(store.Id, key),
                InitialValue = own.GetValueOrDefault(key, ""),
                Description = "a label of the store",
            }));
        }
    }

    private static PdSetting Describe<T>(SchedulingSetting<T> setting, T current, T initial) => new()
    {
        Name = setting.Name,
        Value = setting.Read(current),
        InitialValue = setting.Read(initial),
        Description = setting.Description,
    };

    private void Decide(ChangeSettingRequest request, ChangeSettingResponse answer, List<IMessage> events, TimeSpan now)
    {
        if (request.StoreId == 0 && request.Name == SchedulingSettings.MaxReplicas)
        {
            var replicas = new SetReplicasResponse { Header = answer.Header };
            // An empty value is the one of the configuration file, as for every setting.
            if (uint.TryParse(request.Value.Length > 0 ? request.Value : $"{config.InitialStores}", out var count) && count > 0)
                Decide(new SetReplicasRequest { Replicas = count }, replicas, events, now);
            else
                replicas.Header = Fail(ErrorType.InvalidValue, $"{request.Value} is not valid: it must be a number, at least 1");
            answer.Header = replicas.Header;
            return;
        }

        if (request.StoreId != 0 && _stores.Find(request.StoreId) is null)
        {
            answer.Header = Fail(ErrorType.EntryNotFound, $"there is no store {request.StoreId}");
            return;
        }

        try
        {
            SchedulingSettings.CheckName(request.Name, isOfStore: request.StoreId != 0);
            if (request.StoreId == 0)
                SchedulingSettings.Check(SettingsWith(request.Name, request.Value), config.StoreDisconnectTime);
            else
                PolicyWith(request.StoreId, request.Name, request.Value);
        }
        catch (ArgumentException e)
        {
            answer.Header = Fail(ErrorType.InvalidValue, e.Message);
            return;
        }

        if (_settings.GetValueOrDefault((request.StoreId, request.Name), "") != request.Value)
            events.Add(new SettingChanged { StoreId = request.StoreId, Name = request.Name, Value = request.Value });
    }

    // ---- Schedulers

    private void Show(ListSchedulersResponse answer, long wall)
    {
        answer.Names.AddRange(SchedulerTable.Names);
        answer.Schedulers.AddRange(_schedulers.All.Select(s => new SchedulerStatus
        {
            Scheduler = s.Description,
            PausedMillis = (ulong)Math.Max(0, s.PausedUntil - wall),
            RunningOperators = (uint)_operators.Running.Count(o => o.Goal.Kind == s.Description.Name),
            Finding = s.Finding,
        }));
    }

    private void Decide(ChangeSchedulerRequest request, ChangeSchedulerResponse answer, List<IMessage> events, long wall)
    {
        var active = request.Scheduler is null ? null : _schedulers.Find(request.Scheduler);
        var why = SchedulerTable.WhyInvalid(request.Scheduler, id => _stores.Find(id) is not null)
            ?? (request.Change != SchedulerChange.Add && active is null ? $"{request.Scheduler!.Name} was not added" : null)
            ?? (request.Change == SchedulerChange.Pause && request.PauseMillis is 0 or > MaxPause ? "the pause must be between 1 ms and 10 years" : null);
        if (why is not null)
        {
            answer.Header = Fail(ErrorType.InvalidValue, why);
            return;
        }

        var changed = new SchedulerChanged
        {
            Scheduler = request.Scheduler,
            Removed = request.Change == SchedulerChange.Remove,
            PausedUntil = request.Change == SchedulerChange.Pause ? wall + (long)request.PauseMillis : 0,
        };
        if (active is null || changed.Removed || active.PausedUntil != changed.PausedUntil)
            events.Add(changed);
    }

    private const ulong MaxPause = 10ul * 365 * 24 * 3600 * 1000;
}
