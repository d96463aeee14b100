# Registers the client for Client.java. It needs Spring Security 6.4 or later and spring-boot-starter-oauth2-client.
spring.security.oauth2.client:
  registration.signet:
    client-id: orders
    client-secret: ${SIGNET_CLIENT_SECRET}
    authorization-grant-type: client_credentials
  provider.signet.token-uri: https://tokens.example.com/oauth2/token
