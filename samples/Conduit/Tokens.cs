using System.Security.Claims;
using System.Security.Cryptography;
using Microsoft.AspNetCore.Authentication.JwtBearer;
using Microsoft.IdentityModel.JsonWebTokens;
using Microsoft.IdentityModel.Tokens;
using TiKvActors.Client;

/// <summary>Issues and checks JSON web tokens. All instances share a key, which the first one creates.</summary>
class Tokens(ITikvClient tikv) : IHostedService
{
    private const string Issuer = "conduit";

    private SymmetricSecurityKey? _key;

    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<Tokens>().AddHostedService(provider => provider.GetRequiredService<Tokens>());
        services.AddDataProtection().PersistKeysToTikv();
        services.AddAuthentication().AddJwtBearer();
        services
            .AddOptions<JwtBearerOptions>(JwtBearerDefaults.AuthenticationScheme)
            .Configure<Tokens>((jwt, tokens) => tokens.Configure(jwt));
    }

    public string Issue(User user) =>
        new JsonWebTokenHandler().CreateToken(
            new SecurityTokenDescriptor
            {
                Issuer = Issuer,
                Audience = Issuer,
                Subject = new ClaimsIdentity([new Claim(JwtRegisteredClaimNames.Sub, $"{user.Id}")]),
                Expires = DateTime.UtcNow.AddDays(7),
                SigningCredentials = new SigningCredentials(_key, SecurityAlgorithms.HmacSha256),
            }
        );

    public async Task StartAsync(CancellationToken cancellationToken)
    {
        var secret = await tikv.Transactions.RunAsync(GetOrCreateAsync, null, cancellationToken);
        _key = new SymmetricSecurityKey(secret.Value);
    }

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    private static async Task<Secret> GetOrCreateAsync(ITransaction transaction)
    {
        if (await Db.Secrets.GetAsync(transaction, "jwt") is { } existing)
            return existing;
        var created = new Secret("jwt", RandomNumberGenerator.GetBytes(32));
        await Db.Secrets.InsertAsync(transaction, created);
        return created;
    }

    private void Configure(JwtBearerOptions jwt)
    {
        jwt.TokenValidationParameters = new()
        {
            ValidIssuer = Issuer,
            ValidAudience = Issuer,
            IssuerSigningKey = _key,
        };
        jwt.Events = new JwtBearerEvents
        {
            // The specification calls the scheme Token instead of Bearer.
            OnMessageReceived = received =>
            {
                if ($"{received.Request.Headers.Authorization}".Split(' ') is ["Token", var token])
                    received.Token = token;
                return Task.CompletedTask;
            },
        };
    }
}
