# Verifies an access token with the jwt gem. It checks no scope. See docs/integrate/verifying.md.
require "jwt"
require "open-uri"

JWKS = URI("https://tokens.example.com/.well-known/jwks.json")
$keys, $read = nil, Time.at(0)

KEYS = lambda do |_options|
  if $keys.nil? || Time.now - $read > 30
    $read = Time.now
    $keys = JSON.parse(JWKS.read(open_timeout: 2, read_timeout: 2))
  end
  $keys
rescue => error
  warn "JWKS refresh failed: #{error}"
  $keys or raise
end

def verify(token)
  _, unverified = JWT.decode(token, nil, false) # the gem would use a key with any listed algorithm
  keys = ->(options) { { "keys" => KEYS.call(options)["keys"].select { |key| key["alg"] == unverified["alg"] } } }
  claims, header = JWT.decode(token, nil, true, algorithms: ["ES256"], jwks: keys, leeway: 5,
    iss: "https://tokens.example.com", verify_iss: true, aud: "https://billing.example.com", verify_aud: true)
  raise JWT::DecodeError, "not an access token" unless header["typ"] == "at+jwt"
  claims
end
