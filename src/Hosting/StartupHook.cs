using TiKvActors.Storage.Engines;

/// <summary>
/// Loads RocksDB before the <c>Main</c> method of a single-file application, when no other thread runs yet.
/// TiKvActors.Hosting.targets registers the hook. .NET requires these names, and no namespace.
/// </summary>
internal static class StartupHook
{
    public static void Initialize() => RocksDbLibrary.LoadAtProgramStart();
}
