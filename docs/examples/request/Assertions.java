// Makes Spring send Signet's issuer URL as the aud of a private_key_jwt assertion (untested). In application.yaml,
// replace client-secret with `client-authentication-method: private_key_jwt`, and provide the key pair as a bean of
// Nimbus's type JWK. In Client.java, pass this manager to the interceptor instead of a new one.
@Bean
OAuth2AuthorizedClientManager manager(ClientRegistrationRepository registrations, OAuth2AuthorizedClientService tokens, JWK key) {
    var assertions = new NimbusJwtClientAuthenticationParametersConverter<OAuth2ClientCredentialsGrantRequest>(registration -> key);
    assertions.setJwtClientAssertionCustomizer(context -> context.getClaims().audience(List.of("https://tokens.example.com")));
    var client = new RestClientClientCredentialsTokenResponseClient();
    client.addParametersConverter(assertions);
    var provider = new ClientCredentialsOAuth2AuthorizedClientProvider();
    provider.setAccessTokenResponseClient(client);
    var manager = new AuthorizedClientServiceOAuth2AuthorizedClientManager(registrations, tokens);
    manager.setAuthorizedClientProvider(provider);
    return manager;
}
