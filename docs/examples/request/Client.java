// This bean adds a token to each request, with the client in application.yaml. See docs/integrate/getting-tokens.md.
@Bean
RestClient billing(ClientRegistrationRepository registrations, OAuth2AuthorizedClientService tokens) {
    var signet = new OAuth2ClientHttpRequestInterceptor(new AuthorizedClientServiceOAuth2AuthorizedClientManager(registrations, tokens));
    signet.setClientRegistrationIdResolver(request -> "signet");
    signet.setPrincipalResolver(request -> UsernamePasswordAuthenticationToken.authenticated("orders", null, List.of()));
    signet.setAuthorizationFailureHandler(OAuth2ClientHttpRequestInterceptor.authorizationFailureHandler(tokens));
    return RestClient.builder().baseUrl("https://billing.example.com").requestInterceptor(signet).build();
}
