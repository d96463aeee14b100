package vaultlogtest_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"signet/auditor/vaultlog/vaultlogtest"
	"signet/testutil"
)

// A recording is the contents of testdata/vault-1.21.2.json. That file holds requests that
// were sent to a real Vault 1.21.2, along with Vault's responses. The corresponding audit
// log is testdata/vault-1.21.2.log.
type recording struct {
	EntityID string    `json:"entity_id"`
	Issued   time.Time `json:"issued"`
	// Hashes maps each value to its hash, as returned by sys/audit-hash. That endpoint
	// rejects the empty string, so the hash of "" was copied from the log, where it is the
	// error field of each successfully signed item.
	Hashes map[string]string `json:"hashes"`
	Cases  []recordedCase    `json:"cases"`
}

type recordedCase struct {
	Name    string            `json:"name"`
	Mount   string            `json:"mount"`
	Verb    string            `json:"verb"`
	Key     string            `json:"key"`
	Rest    string            `json:"rest"` // path after the key name, such as /sha2-512
	Version int               `json:"version"`
	Params  map[string]string `json:"params"`
	Single  bool              `json:"single"`
	Items   []struct {
		Input     string `json:"input"`
		Reference string `json:"reference"`
	} `json:"items"`
	Results []struct {
		Signature string `json:"signature"`
		HMAC      string `json:"hmac"`
		Error     string `json:"error"`
	} `json:"results"`
	Errors []string `json:"errors"` // errors for the request as a whole
}

type loggedLine struct {
	Time    time.Time `json:"time"`
	Error   string    `json:"error"`
	Request struct {
		ID            string `json:"id"`
		RemotePort    int    `json:"remote_port"`
		MountAccessor string `json:"mount_accessor"`
	} `json:"request"`
}

// The generated lines must be byte-for-byte identical to those that Vault wrote.
func TestMatchesVault(t *testing.T) {
	var rec recording
	decode(t, testutil.ReadFile(t, "testdata/vault-1.21.2.json"), &rec)
	lines := bytes.SplitAfter(testutil.ReadFile(t, "testdata/vault-1.21.2.log"), []byte("\n"))
	if len(rec.Cases) < 20 { // guards against a truncated fixture
		t.Fatalf("got %d cases, want at least 20", len(rec.Cases))
	}
	for i := range rec.Cases {
		c := &rec.Cases[i]
		requestLine, responseLine := lines[2*i], lines[2*i+1]
		t.Run(c.Mount+" "+c.Name, func(t *testing.T) {
			var request, response loggedLine
			decode(t, requestLine, &request)
			decode(t, responseLine, &response)
			var got bytes.Buffer
			log := vaultlogtest.New(&got, configOf(t, &rec, c, &request))
			if err := log.Write(batchOf(c, &request, &response)); err != nil {
				t.Fatal(err)
			}
			if want := string(requestLine) + string(responseLine); got.String() != want {
				t.Errorf("the lines differ\ngot  %s\nwant %s", got.String(), want)
			}
		})
	}
}

func configOf(t *testing.T, rec *recording, c *recordedCase, request *loggedLine) vaultlogtest.Config {
	cfg := vaultlogtest.Config{
		Mount: c.Mount, RemotePort: request.Request.RemotePort, MountAccessor: request.Request.MountAccessor,
		EntityID: rec.EntityID, Issued: rec.Issued,
		Hash: func(value string) string {
			h, ok := rec.Hashes[value]
			if !ok {
				t.Errorf("no hash of %q was recorded", value)
			}
			return h
		},
	}
	if c.Mount == "clear" { // this mount has audit_non_hmac_request_keys set
		cfg.Unhashed = []string{"input", "reference", "key_version"}
	}
	return cfg
}

func batchOf(c *recordedCase, request, response *loggedLine) vaultlogtest.Batch {
	b := vaultlogtest.Batch{
		Time: request.Time, Duration: response.Time.Sub(request.Time), ID: request.Request.ID,
		Verb: c.Verb, Key: c.Key, Hash: strings.TrimPrefix(c.Rest, "/"), Version: c.Version, Params: c.Params,
		Single: c.Single,
		// For a rejected request, Vault logs a generic error such as "invalid request" in
		// plaintext. The caller receives a specific error message, which is logged only as
		// a hash.
		Error:     response.Error,
		DataError: strings.Join(c.Errors, ""),
	}
	for i, recorded := range c.Items {
		it := vaultlogtest.Item{Input: recorded.Input, Reference: recorded.Reference}
		if i < len(c.Results) {
			result := c.Results[i]
			it.Signature = result.Signature + result.HMAC // one of them is empty
			it.Error = result.Error
		}
		b.Items = append(b.Items, it)
	}
	return b
}

// Config, Batch and Request must apply their documented defaults.
func TestDefaults(t *testing.T) {
	var got bytes.Buffer
	log := vaultlogtest.New(&got, vaultlogtest.Config{})
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	if err := log.Write(vaultlogtest.Batch{Time: at, Key: "k", Version: 2, Items: []vaultlogtest.Item{{Input: "aQ==", Reference: "j"}}}); err != nil {
		t.Fatal(err)
	}
	if err := log.Request(vaultlogtest.Request{Time: at, Path: "sys/mounts/transit/tune", ResponseLost: true}); err != nil {
		t.Fatal(err)
	}

	lines := strings.Split(got.String(), "\n")
	if len(lines) != 4 || lines[3] != "" {
		t.Fatalf("got %d lines, want 3", len(lines)-1)
	}

	for i, want := range []string{
		`"time":"2026-03-01T12:00:00Z","type":"request"}`,
		`"time":"2026-03-01T12:00:00.001Z","type":"response"}`,
		`"mount_type":"system"`,
	} {
		if !json.Valid([]byte(lines[i])) || !strings.Contains(lines[i], want) {
			t.Errorf("line %d is not valid JSON or does not contain %s: %s", i, want, lines[i])
		}
	}

	const hashLen = len("hmac-sha256:") + 64
	if hash := log.Hash("j"); len(hash) != hashLen || !strings.Contains(lines[1], hash) {
		t.Errorf("the reference's hash %s is not in %s", hash, lines[1])
	}
}

func decode(t *testing.T, b []byte, v any) {
	t.Helper()
	if err := json.Unmarshal(b, v); err != nil {
		t.Fatal(err)
	}
}
