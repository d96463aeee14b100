// Verifies an access token with jose. It checks no scope. See docs/integrate/verifying.md.
import { createRemoteJWKSet, jwtVerify } from "jose";

const keys = createRemoteJWKSet(new URL("https://tokens.example.com/.well-known/jwks.json"), { cacheMaxAge: 300_000 });

export async function verify(token) {
  const { payload } = await jwtVerify(token, keys, {
    algorithms: ["ES256"], typ: "at+jwt", clockTolerance: 5,
    issuer: "https://tokens.example.com", audience: "https://billing.example.com",
  });
  return payload;
}
