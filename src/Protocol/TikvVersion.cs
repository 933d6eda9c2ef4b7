namespace TiKvActors.Protocol;

/// <summary>
/// The version of TiKV whose protocol this binary implements. Clients use it to decide which calls and features they
/// can use.
/// </summary>
internal static class TikvVersion
{
    public const string Text = "7.5.0";
}
