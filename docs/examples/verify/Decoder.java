// Add this bean to an OAuth 2.0 resource server with Spring Security 6.5 or later. It checks no scope.
// See docs/integrate/verifying.md.
@Bean
JwtDecoder jwtDecoder() {
    NimbusJwtDecoder decoder = NimbusJwtDecoder.withJwkSetUri("https://tokens.example.com/.well-known/jwks.json")
        .jwsAlgorithm(SignatureAlgorithm.ES256).validateType(false).build();
    decoder.setJwtValidator(JwtValidators.createDefaultWithValidators(List.of(
        new JwtTypeValidator("at+jwt"), new JwtTimestampValidator(Duration.ofSeconds(5)),
        new JwtIssuerValidator("https://tokens.example.com"),
        new JwtClaimValidator<List<String>>("aud", aud -> aud != null && aud.contains("https://billing.example.com")))));
    return decoder;
}
