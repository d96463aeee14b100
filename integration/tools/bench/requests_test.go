package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"

	"signet/testutil/expect"
)

func TestEachLiveTokenIsPrimedAndChecked(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	primed := map[string]int{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		primed[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]++
	}))
	defer server.Close()
	var tokens []string
	once := map[string]int{}
	for i := range batchSize + 1 {
		tokens = append(tokens, strconv.Itoa(i))
		once[strconv.Itoa(i)] = 1
	}

	next, err := primeChecks(t.Context(), server.Listener.Addr().String(), tokens)
	if err != nil {
		t.Fatal(err)
	}
	checked := map[string]int{}
	for range tokens {
		request, _ := next()
		_, token, _ := strings.Cut(string(request), "Bearer ")
		checked[strings.TrimSpace(token)]++
	}

	mu.Lock()
	defer mu.Unlock()
	expect.Equal(t, "tokens verified before the rounds", primed, once)
	expect.Equal(t, "tokens in one cycle", checked, once)
}

func TestSectionsThatMeasureRequests(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]bool{
		"":                    true,
		"-only requests":      true,
		"-quick -only tokens": false, // make bench-quick
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			o, err := parseOptions(strings.Fields(args), io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			expect.Equal(t, "includes requests", o.includes("requests"), want)
		})
	}
}
