namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The actor, real or simulated, in which a <see cref="PeerShell"/> runs.</summary>
internal interface IPeerActor
{
    /// <summary>Returns a random generator for one incarnation of the peer.</summary>
    Random NewRandom();

    /// <summary>Makes the peer reachable for requests, and for the ticks that it asks for.</summary>
    void Serve(ReadProgress progress, PeerTickFilter ticks);

    /// <summary>Schedules <see cref="PeerShell.Pump"/>, after all messages that wait already.</summary>
    void PumpLater();

    /// <summary>Sends a message to this peer after a delay, unless the peer has stopped by then.</summary>
    void TellLater(object message, TimeSpan delay);

    void Stop();
}
