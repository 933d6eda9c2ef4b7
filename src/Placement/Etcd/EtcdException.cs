using TiKvActors.Protocol;

namespace TiKvActors.Placement.Etcd;

/// <summary>Fails a request with an error for its client.</summary>
internal sealed class EtcdException(EtcdError error) : Exception(error.ToString())
{
    public EtcdError Error => error;

    public static void ThrowIf(bool condition, EtcdError error)
    {
        if (condition)
            throw new EtcdException(error);
    }
}
