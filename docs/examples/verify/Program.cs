// Add these lines to an API with ASP.NET Core 7 or later (untested). They check no scope. See docs/integrate/verifying.md.
builder.Services.AddAuthentication(JwtBearerDefaults.AuthenticationScheme).AddJwtBearer(options =>
{
    options.Authority = "https://tokens.example.com";
    options.Audience = "https://billing.example.com";
    options.TokenValidationParameters.ValidTypes = new[] { "at+jwt" };
    options.TokenValidationParameters.ValidAlgorithms = new[] { "ES256" };
    options.TokenValidationParameters.ClockSkew = TimeSpan.FromSeconds(5);
});
builder.Services.AddAuthorizationBuilder().SetFallbackPolicy( // otherwise a request needs no token
    new AuthorizationPolicyBuilder().RequireAuthenticatedUser().Build());
