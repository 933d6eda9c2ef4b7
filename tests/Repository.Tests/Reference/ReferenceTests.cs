namespace TiKvActors.Repository.Tests.Reference;

/// <summary>
/// Checks the generated pages, or writes them if <c>TKV_REWRITE=1</c>. The page of metrics needs running nodes, so
/// <see cref="Metrics.MetricNameTests"/> checks it.
/// </summary>
public sealed class ReferenceTests
{
    [Fact]
    public void Reference_of_commands_is_up_to_date() => CommandsPage.Create().Check();

    [Fact]
    public void Reference_of_settings_is_up_to_date() => SettingsPage.Create().Check();

    [Fact]
    public void Reference_of_log_events_is_up_to_date() => LogEventsPage.Create().Check();
}
