package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"signet/integration/tools/bench/loadgen"
	"signet/signer"
	"signet/vaultkeys/transitparams"
)

// Series names. A series is one kind of request sent to one server. The names are kept
// stable so that results from different runs can be compared.
const (
	seriesDirect      = "direct transit/sign" // to Vault, without Signet
	seriesCredentials = "client_credentials"
	seriesFloor       = "floor: signs in process" // the baseline server (package floor)
	seriesRefresh     = "refresh"
	seriesIssue       = "POST /v1/tokens"
	seriesIntrospect  = "introspection"
	seriesVerify      = "GET /v1/verify"
	seriesJWKS        = "JWK set"
	seriesStaticJWKS  = "static handler" // the JWKS, served by the baseline server
	seriesDirectBatch = "direct, batches of 128"
	seriesTokenList   = "list of 1,000"

	// In these series, the client authenticates without a secret.
	seriesWorkloadToken = "client_credentials, workload token"
	seriesPrivateKeyJWT = "client_credentials, private_key_jwt"

	// These series use a second replica, which terminates TLS.
	seriesSecretOverTLS = "client_credentials, TLS"
	seriesMutualTLS     = "client_credentials, mutual TLS"

	// These series use the unhashed audit log that `signet vault init --dedicated-mount`
	// configures.
	seriesDirectUnhashed      = "direct transit/sign, clear log"
	seriesCredentialsUnhashed = "client_credentials, clear log"
)

const (
	// Performance targets are defined for these connection counts and for a single
	// connection.
	lowLevel  = 32
	mainLevel = 128
	highLevel = 512

	batchSize        = 128 // Signet's default batch size limit
	batchConnections = 4
	listLength       = 1000
)

type measurement struct {
	series      string
	connections int
}

// A group holds measurements that are compared with each other. They are interleaved, so
// that a change in the machine's speed affects them equally.
type group struct {
	members  []measurement
	unhashed bool // use an unhashed audit log
}

// plan returns the groups to measure for the benchmark sections that o selects.
func plan(o options) []group {
	var groups []group
	if o.includes("tokens") {
		groups = tokenGroups(o.tokens.levels)
	}
	if o.includes("algorithms") {
		groups = append(groups, comparisonGroup(false))
	}
	if o.includes("mtls") {
		groups = append(groups, group{members: []measurement{{seriesSecretOverTLS, mainLevel}, {seriesMutualTLS, mainLevel}}})
	}
	if o.includes("simulated") {
		groups = append(groups, comparisonGroup(true))
	}
	return groups
}

func tokenGroups(levels []int) []group {
	var groups []group
	for _, n := range levels {
		g := group{members: []measurement{{seriesDirect, n}, {seriesCredentials, n}}}
		if n == mainLevel {
			g.members = append(g.members, measurement{seriesDirectBatch, batchConnections}, measurement{seriesTokenList, 1})
		}
		for _, name := range []string{seriesFloor, seriesRefresh, seriesIssue, seriesIntrospect, seriesVerify, seriesJWKS, seriesStaticJWKS} {
			g.members = append(g.members, measurement{name, n})
		}
		if n == mainLevel {
			g.members = append(g.members, measurement{seriesWorkloadToken, n}, measurement{seriesPrivateKeyJWT, n})
		}
		groups = append(groups, g)
		if n == mainLevel {
			unhashedLog := group{members: []measurement{{seriesDirectUnhashed, n}, {seriesCredentialsUnhashed, n}}, unhashed: true}
			groups = append(groups, unhashedLog)
		}
	}
	return groups
}

type series struct {
	addr string      // host:port of the server
	ops  string      // host:port of the ops listener, if the server is Signet
	tls  *tls.Config // nil for plain HTTP
	pid  int         // the replica's PID, or zero for the devstack's replica
	// perResponse is the number of signatures or documents in a response. Rates and CPU
	// time are reported per signature or document.
	perResponse int
	newCaller   func() loadgen.Caller
	supply      *supply // the source of the callers' requests, if they are prepared before each round
	// slow doubles the duration of each round. It is set for series that produce so few
	// responses that one more or one fewer would skew the rate.
	slow      bool
	simulated bool // a proxy adds latency, so CPU time and memory are not reported
}

// These markers occur once per signature or token in a response.
const (
	signatureMarker    = `"signature":"vault:v1:`
	accessTokenMarker  = `"access_token":"eyJ`
	refreshTokenMarker = `"refresh_token":"`
	emptyBodyMarker    = "" // bytes.Count(body, "") is 1 only if the body is empty
)

// allSeries returns the series by name. It omits seriesIntrospect and seriesVerify, which
// [stack.tokenSeries] creates for each round.
func (s *stack) allSeries(floorAddr string, p *platform) map[string]series {
	vault, signet := s.host("VAULT_ADDR"), s.host("SIGNET_URL")
	all := map[string]series{}

	for _, key := range benchKeys {
		sign := newFixedSeries(vault, s.vaultRequest("transit/sign/"+key.ring(), signBody(key.algorithm, 1)), signatureMarker, 1)
		issue := newFixedSeries(signet, s.signetRequest("/v1/tokens", map[string]string{"subject": "user:alice", "ring": key.ring()}), accessTokenMarker, 1)
		sign.slow, issue.slow = key.algorithm == signer.RS256, key.algorithm == signer.RS256
		all[key.directSeriesName()], all[key.signetSeriesName()] = sign, issue
	}
	all[seriesDirect], all[seriesIssue] = all[benchKeys[0].directSeriesName()], all[benchKeys[0].signetSeriesName()]

	signBatch := s.vaultRequest("transit/sign/signet-es256", signBody(signer.ES256, batchSize))
	all[seriesDirectBatch] = newFixedSeries(vault, signBatch, signatureMarker, batchSize)
	var requests []map[string]string
	for i := range listLength {
		requests = append(requests, map[string]string{"subject": fmt.Sprintf("user:%04d", i)})
	}
	issueList := s.signetRequest("/v1/tokens", map[string]any{"tokens": requests})
	list := newFixedSeries(signet, issueList, accessTokenMarker, listLength)
	list.slow = true
	all[seriesTokenList] = list

	// Signet and the baseline server receive identical requests.
	all[seriesCredentials] = newFixedSeries(signet, s.tokenRequest(), accessTokenMarker, 1)
	all[seriesFloor] = newFixedSeries(floorAddr, s.tokenRequest(), accessTokenMarker, 1)
	all[seriesJWKS] = newFixedSeries(signet, s.jwkSetRequest(), `{"keys":`, 1)
	all[seriesStaticJWKS] = newFixedSeries(floorAddr, s.jwkSetRequest(), `{"keys":`, 1)

	// The unhashed series reuse the requests above. Only Vault's audit settings differ.
	all[seriesDirectUnhashed] = all[seriesDirect]
	all[seriesCredentialsUnhashed] = all[seriesCredentials]

	all[seriesWorkloadToken] = newFixedSeries(signet, s.assertionRequest(p.workloadToken(s)), accessTokenMarker, 1)
	all[seriesPrivateKeyJWT] = p.privateKeySeries(s)
	login := s.signetRequest("/v1/tokens", map[string]any{"subject": "user:alice", "refresh": true})
	refresh := s.signetRequest("/oauth2/token", url.Values{"grant_type": {"refresh_token"}, "refresh_token": {placeholder}})
	all[seriesRefresh] = series{addr: signet, perResponse: 1, newCaller: func() loadgen.Caller { return newRefreshCaller(login, refresh) }}
	for name, ser := range all {
		if ser.addr == signet {
			ser.ops = s.host("SIGNET_OPS_URL")
			all[name] = ser
		}
	}
	return all
}

func (s *stack) tokenRequest() []byte {
	return s.signetRequest("/oauth2/token", url.Values{"grant_type": {"client_credentials"}})
}

func (s *stack) jwkSetRequest() []byte {
	return rawRequest("GET /.well-known/jwks.json", s.host("SIGNET_URL"), "Accept: */*", "")
}

// tokenSeries returns the named series, which must be seriesIntrospect or seriesVerify. It
// obtains a fresh token for the series to send, because tokens expire during a run.
func (s *stack) tokenSeries(ctx context.Context, name string) (series, error) {
	signet := s.host("SIGNET_URL")
	resp, err := loadgen.Once(ctx, signet, s.tokenRequest())
	if err != nil {
		return series{}, fmt.Errorf("getting a token to verify: %w", err)
	}
	token, err := findString(resp, "access_token")
	if err != nil {
		return series{}, err
	}
	if name == seriesVerify {
		return newFixedSeries(signet, verifyRequest(signet, string(token)), emptyBodyMarker, 1), nil
	}
	return newFixedSeries(signet, s.signetRequest("/oauth2/introspect", url.Values{"token": {string(token)}}), `"active":true`, 1), nil
}

func verifyRequest(host, token string) []byte {
	// Without the path parameter, Signet would respond with a 204, and loadgen accepts only a 200.
	const target = "GET /v1/verify?audience=https%3A%2F%2Fapi.example.com&path=/"
	return rawRequest(target, host, "Authorization: Bearer "+token, "")
}

// signBody returns the body of a request for n signatures, using the same parameters as
// Signet.
// https://developer.hashicorp.com/vault/api-docs/secret/transit#sign-data
func signBody(algorithm signer.Algorithm, n int) map[string]any {
	p := transitparams.Of(algorithm, 0)
	body := map[string]any{"key_version": "1", "marshaling_algorithm": p.MarshalingAlgorithm}
	for name, value := range map[string]string{"hash_algorithm": p.HashAlgorithm, "signature_algorithm": p.SignatureAlgorithm} {
		if value != "" {
			body[name] = value
		}
	}
	const signingInputLen = 460 // bytes in the header and payload of a typical token
	input := bytes.Repeat([]byte{7}, signingInputLen)
	if p.Prehashed {
		body["prehashed"] = "true"
		input = algorithm.Digest(input)
	}
	if n == 1 {
		body["input"] = base64.StdEncoding.EncodeToString(input)
		return body
	}
	var items []map[string]string
	for i := range n {
		input[0] = byte(i) // the inputs must differ
		// The reference field has the length of a jti.
		items = append(items, map[string]string{"input": base64.StdEncoding.EncodeToString(input), "reference": fmt.Sprintf("0123456789012345678%03d", i)})
	}
	body["batch_input"] = items
	return body
}

// newFixedSeries is like newSeries, but always sends the same request.
func newFixedSeries(addr string, request []byte, marker string, perResponse int) series {
	return newSeries(addr, func() ([]byte, error) { return request, nil }, marker, perResponse)
}

// newSeries returns a series whose callers all take their requests from next. Each response must
// contain marker exactly perResponse times.
func newSeries(addr string, next func() ([]byte, error), marker string, perResponse int) series {
	newCaller := func() loadgen.Caller {
		return func(resp []byte) ([]byte, error) {
			if resp != nil && bytes.Count(resp, []byte(marker)) != perResponse {
				return nil, fmt.Errorf("%w: want %s to occur %d times in %.300s", errBadResponse, marker, perResponse, resp)
			}
			return next()
		}
	}
	return series{addr: addr, perResponse: perResponse, newCaller: newCaller}
}

// placeholder reserves space for the refresh token in a pre-encoded request.
var placeholder = strings.Repeat("x", 78)

func newRefreshCaller(login, refresh []byte) loadgen.Caller {
	refresh = bytes.Clone(refresh)
	tokenIndex := bytes.Index(refresh, []byte(placeholder))
	return func(resp []byte) ([]byte, error) {
		if resp == nil {
			return login, nil
		}
		token, err := findString(resp, "refresh_token")
		if err != nil {
			return nil, err
		}
		if len(token) != len(placeholder) {
			return nil, fmt.Errorf("%w: got a refresh token of %d bytes, want %d", errBadResponse, len(token), len(placeholder))
		}
		copy(refresh[tokenIndex:], token)
		return refresh, nil
	}
}
