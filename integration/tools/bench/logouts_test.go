package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"signet/testutil"
	"signet/testutil/expect"
	"signet/testutil/realtest"
)

const (
	revocationLine = `{"request":{"path":"` + revocationLogPath + `head"}}` + "\n"
	keyReadLine    = `{"request":{"path":"transit/keys/signet-es256"}}` + "\n"
)

// A fakeSessions imitates the endpoints that the logouts use, and Vault's audit log.
type fakeSessions struct {
	skipLogin, skipLogout, skipLog bool // respond with a 200, but omit that step

	log    *os.File
	active sync.Map // by refresh token
}

func (f *fakeSessions) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/v1/tokens":
		var list struct {
			Tokens []map[string]any `json:"tokens"`
		}
		_ = json.NewDecoder(r.Body).Decode(&list) // the benchmark rejects an empty response
		for _, item := range list.Tokens {
			token := rand.Text()
			item["refresh_token"] = token
			if !f.skipLogin {
				f.active.Store(token, true)
			}
		}
		_, _ = io.WriteString(w, encodeJSON(list))
	case "/oauth2/introspect":
		_, active := f.active.Load(r.PostFormValue("token"))
		_, _ = fmt.Fprintf(w, `{"active":%t}`, active)
	case "/oauth2/revoke":
		time.Sleep(logoutInterval) // a replica's pace
		if !f.skipLogout {
			if _, active := f.active.LoadAndDelete(r.PostFormValue("token")); !active {
				http.Error(w, "the token was sent twice", http.StatusBadRequest)
			}
		}
		if !f.skipLog {
			_, _ = f.log.WriteString(revocationLine)
		}
	}
}

func TestLongLogoutsMustRevokeSessions(t *testing.T) {
	realtest.Long(t)
	t.Parallel()
	for name, c := range map[string]struct {
		fake    *fakeSessions
		wantErr string
	}{
		"every session is revoked": {fake: &fakeSessions{}},
		"no session existed":       {fake: &fakeSessions{skipLogin: true}, wantErr: "before their logout"},
		"the sessions survive":     {fake: &fakeSessions{skipLogout: true}, wantErr: "after their logout"},
		"Vault is not written":     {fake: &fakeSessions{skipLog: true}, wantErr: "found no request"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			log, err := os.CreateTemp(t.TempDir(), "vault.log")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = log.Close() })
			c.fake.log = log
			server := httptest.NewServer(c.fake)
			defer server.Close()
			s := &stack{env: map[string]string{"SIGNET_URL": server.URL, "SIGNET_VAULT_LOG": log.Name(), "SIGNET_RECORDS": log.Name() + ".records"}}

			r, err := s.measureLogouts(t.Context(), []string{s.host("SIGNET_URL")}, 16, time.Second)

			if c.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), c.wantErr) {
					t.Errorf("got error %v, want %q in it", err, c.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			// A line and its response can fall on different sides of a boundary.
			if lines := r.auditBytes / float64(len(revocationLine)); lines < 0.5 || lines > 2 {
				t.Errorf("got %g lines per logout, want about 1", lines)
			}
		})
	}
}

func TestOnlyTheRoundsRevocationLinesCount(t *testing.T) {
	t.Parallel()
	const during = revocationLine + keyReadLine + revocationLine
	path := testutil.TempFile(t, "vault.log", revocationLine+during+revocationLine)

	got, err := revocationLogBytes(path, []int64{int64(len(revocationLine)), int64(len(revocationLine + during))})
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "bytes", got, 2*len(revocationLine))
}

func TestSectionsThatMeasureLogouts(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]bool{
		"":                    true,
		"-quick -only tokens": true, // make bench-quick
		"-only logouts":       true,
		"-only sessions":      false,
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			o, err := parseOptions(strings.Fields(args), io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "includes logouts", o.includes("logouts"), want)
		})
	}
}

func TestLogoutGoalIsReportedButNotEnforced(t *testing.T) {
	t.Parallel()
	rounds := map[measurement][]round{{seriesLogout, mainLevel}: roundsWithRates(999)}
	r := logoutResult{Verdicts: evaluate(logoutTargets, rounds, false)}

	var out bytes.Buffer
	if err := r.print(&out); err != nil {
		t.Fatal(err)
	}

	if want := ">= 1 not reached"; !strings.Contains(out.String(), want) {
		t.Errorf("the output lacks %q:\n%s", want, out.String())
	}
}
