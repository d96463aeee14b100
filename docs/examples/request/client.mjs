// Caches each token for 80% of its lifetime. It needs Node.js 18 or later, and no libraries. On your API
// requests, set `authorization: "Bearer " + await accessToken()`. See docs/integrate/getting-tokens.md.
let token;

export function accessToken() {
  return token ??= requestToken().catch((error) => { token = undefined; throw error; });
}

async function requestToken() {
  const response = await fetch("https://tokens.example.com/oauth2/token", {
    method: "POST",
    headers: { authorization: "Basic " + btoa(`orders:${process.env.SIGNET_CLIENT_SECRET}`) },
    body: new URLSearchParams({ grant_type: "client_credentials" }),
  });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  const { access_token, expires_in } = await response.json();
  setTimeout(() => { token = undefined; }, expires_in * 800).unref();
  return access_token;
}
