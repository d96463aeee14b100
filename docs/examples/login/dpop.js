// DPoP for a web page (RFC 9449). The browser generates and stores a non-extractable key and signs a proof
// for each request, so a stolen token or cookie is useless elsewhere. If the key cannot be stored, for
// example on a full disk, it lasts only as long as the page, and the user must log in again after a reload.

// fetchWithProof is like fetch but adds a DPoP header. To call your APIs, also pass the token response, which
// contains access_token and token_type. APIs ignore the proof if the token type is Bearer.
export async function fetchWithProof(address, options = {}, token = undefined) {
  const url = new URL(address, location.href);
  const { method } = new Request(url, { method: options.method }); // normalizes "post" to "POST"
  const send = async (nonce) => {
    const headers = new Headers(options.headers);
    headers.set("DPoP", await createProof(method, url.origin + url.pathname, token?.access_token, nonce));
    if (token) headers.set("Authorization", token.token_type + " " + token.access_token);
    return fetch(url, { ...options, headers });
  };
  const response = await send(nonces.get(url.origin));
  const nonce = response.headers.get("DPoP-Nonce");
  if (!nonce) return response;
  nonces.set(url.origin, nonce);
  // Retry with the new nonce only after a rejection. Any other request may already have taken effect.
  const rejected = response.status === 400 || response.status === 401;
  return rejected ? send(nonce) : response;
}

// The latest nonce from each origin. Signet sends one to compensate for client clock skew.
const nonces = new Map();

// createProof returns a proof for one request. accessToken and nonce may be undefined.
async function createProof(method, url, accessToken, nonce) {
  const { privateKey, publicKey } = await getKeys();
  const { kty, crv, x, y } = await crypto.subtle.exportKey("jwk", publicKey);
  const claims = { jti: crypto.randomUUID(), iat: Math.floor(Date.now() / 1000), htm: method, htu: url, nonce };
  if (accessToken) claims.ath = base64url(await crypto.subtle.digest("SHA-256", utf8(accessToken)));
  const header = { typ: "dpop+jwt", alg: "ES256", jwk: { kty, crv, x, y } };
  const input = [header, claims].map((part) => base64url(utf8(JSON.stringify(part)))).join(".");
  const signature = await crypto.subtle.sign({ name: "ECDSA", hash: "SHA-256" }, privateKey, utf8(input));
  return input + "." + base64url(signature);
}

let pageKeys; // a promise for the key pair, shared by all requests from this page

const getKeys = () => pageKeys ??= loadKeys();

// loadKeys returns the stored key pair, generating and storing one if necessary.
async function loadKeys() {
  const extractable = false; // applies to the private key
  const generated = await crypto.subtle.generateKey({ name: "ECDSA", namedCurve: "P-256" }, extractable, ["sign", "verify"]);
  try {
    const opening = indexedDB.open("dpop");
    opening.onupgradeneeded = () => opening.result.createObjectStore("keys");
    const database = await resultOf(opening);
    const read = () => resultOf(database.transaction("keys").objectStore("keys").get("pair"));
    const add = () => resultOf(database.transaction("keys", "readwrite").objectStore("keys").add(generated, "pair"));
    const stored = await read();
    if (stored) return stored;
    await add().catch(() => {}); // if another tab stored a key pair first, use that one
    return await read() ?? generated;
  } catch {
    return generated;
  }
}

const resultOf = (request) => new Promise((resolve, reject) => {
  request.onsuccess = () => resolve(request.result);
  request.onerror = () => reject(request.error);
});

const utf8 = (text) => new TextEncoder().encode(text);

const base64url = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes)))
  .replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
