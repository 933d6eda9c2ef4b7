using System.Net;

namespace TiKvActors.Repository.Tests.Conduit;

/// <summary>
/// Registers accounts, logs in to them, and tries to register their addresses again. Each address has capitals and a
/// tag, as in <c>Kim1+news@x.org</c>, so the two versions of the index give it different entries.
/// </summary>
internal sealed class Visitor(LoadBalancer balancer, string name)
{
    private const string Tag = "+news";

    private int _rounds;
    private volatile bool _tagsAreIgnored;

    /// <summary>The address of each account.</summary>
    public List<string> Addresses { get; } = [];

    public int Rounds => Volatile.Read(ref _rounds);

    public int Logins { get; private set; }

    public int RefusedDuplicates { get; private set; }

    /// <summary>Whether a login has shown that version 2 of the index is in force.</summary>
    public bool TagsAreIgnored => _tagsAreIgnored;

    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            var address = $"{name}{Rounds}{Tag}@x.org";
            await RegisterTwiceAtOnceAsync(address);
            await CheckAsync(address);
            await CheckAsync(Addresses[Random.Shared.Next(Addresses.Count)]);
            Interlocked.Increment(ref _rounds);
            await Task.Delay(LoadBalancer.ThinkTime, CancellationToken.None);
        }
    }

    public async Task CheckAllAsync()
    {
        foreach (var address in Addresses)
            await CheckAsync(address);
    }

    private async Task RegisterTwiceAtOnceAsync(string address)
    {
        string[] spellings = [address, address.ToUpperInvariant()];
        var accepted = await Task.WhenAll(spellings.Select(TryRegisterAsync));
        Assert.True(accepted[0] != accepted[1], $"{address} was accepted {accepted.Count(won => won)} times");
        Addresses.Add(address);
        RefusedDuplicates++;
    }

    private async Task CheckAsync(string address)
    {
        Assert.True(await TryLogInAsync(address, account: address), $"{address} can't log in");
        await RefuseAsync(address.ToLowerInvariant());

        // Version 1 takes this for another address. From the first login with it, all instances must use version 2.
        var alias = address.Replace(Tag, "+shop");
        if (await TryLogInAsync(alias, account: address))
        {
            _tagsAreIgnored = true;
            await RefuseAsync(alias);
        }
        else
        {
            Assert.False(TagsAreIgnored, $"{alias} can't log in, although version 2 was in force");
        }
    }

    private async Task RefuseAsync(string duplicate)
    {
        Assert.False(await TryRegisterAsync(duplicate), $"the duplicate {duplicate} was accepted");
        RefusedDuplicates++;
    }

    private async Task<bool> TryRegisterAsync(string email)
    {
        var user = new
        {
            username = $"{Guid.NewGuid()}",
            email,
            password = "secret",
        };
        var response = await PostAsync("users", user, HttpStatusCode.UnprocessableEntity);
        if (!response.IsRefusal)
            return true;
        Assert.Equal("""{"errors":{"email":["has already been taken"]}}""", response.Json.ToJsonString());
        return false;
    }

    private async Task<bool> TryLogInAsync(string email, string account)
    {
        var response = await PostAsync("users/login", new { email, password = "secret" }, HttpStatusCode.Unauthorized);
        if (response.IsRefusal)
            return false;
        Assert.Equal(account, (string?)response.Json["user"]!["email"], ignoreCase: true);
        Logins++;
        return true;
    }

    private async Task<Response> PostAsync(string path, object user, HttpStatusCode refusal) =>
        (await balancer.SendAsync(new Request(HttpMethod.Post, path, new { user }), refusal: refusal))!;
}
