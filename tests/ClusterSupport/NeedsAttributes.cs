using System.Reflection;
using TiKvActors.Stress.Disks;
using TiKvActors.Stress.Networks;
using Xunit.v3;

namespace TiKvActors.ClusterSupport;

/// <summary>Skips a test if a program is not on the PATH.</summary>
internal sealed class NeedsProgramAttribute(string program) : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo method, IXunitTest test) =>
        Assert.SkipWhen(Programs.Find(program) is null, $"{program} is not on the PATH");
}

/// <summary>Skips a test on a machine without network namespaces.</summary>
internal sealed class NeedsNetworkAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo method, IXunitTest test) => Needs.Available(TapNetwork.Unavailable);
}

/// <summary>Skips a test on a machine that can't compile and preload a library.</summary>
internal sealed class NeedsGccAttribute : BeforeAfterTestAttribute
{
    public override void Before(MethodInfo method, IXunitTest test) => Needs.Available(Gcc.Unavailable);
}
