package clients_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"signet/clients"
	"signet/testutil/expect"
)

// numbered returns n lines, each with its number in place of the verb in format.
func numbered(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format+"\n", i)
	}
	return text.String()
}

// costOfOpen returns the bytes that opening a clients file allocates, and those that stay in use.
func costOfOpen(t *testing.T, text string) (allocated, retained int64) {
	t.Helper()
	c := newConfig(t, text)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)

	r := clients.Draft(c, "", "")

	runtime.GC()
	runtime.ReadMemStats(&after)
	if len(r.Errors()) == 0 {
		t.Fatal("file was accepted")
	}
	return int64(after.TotalAlloc - before.TotalAlloc), int64(after.HeapAlloc) - int64(before.HeapAlloc)
}

// This test does not run in parallel, because it measures the whole heap.
func TestCostOfInvalidEntries(t *testing.T) {
	const (
		entries = 1500 // more than those whose settings are held
		// A reload holds two versions of the file, and 60,000 entries must leave most of the chart's
		// 256 MiB to the replica.
		maxRetained = 1000
	)
	for name, file := range map[string]func(n int) string{
		"unknown key":   func(n int) string { return "clients:\n" + numbered(n, "- {id: c%d, x: y}") },
		"invalid value": func(n int) string { return "clients:\n" + numbered(n, "- {id: c%d, ttl: 1}") },
		"invalid YAML":  func(n int) string { return "clients:\n" + numbered(n, "- {id: c%d") },
	} {
		t.Run(name, func(t *testing.T) {
			allocated, retained := costOfOpen(t, file(entries))
			allocatedTwice, retainedTwice := costOfOpen(t, file(2*entries))

			if allocatedTwice > allocated*5/2 {
				t.Errorf("allocated %d bytes for twice the entries, want about twice %d", allocatedTwice, allocated)
			}
			if each := (retainedTwice - retained) / entries; each > maxRetained {
				t.Errorf("retained %d bytes for each further entry, want at most %d", each, maxRetained)
			}
		})
	}
}

// This test does not run in parallel, because it counts the allocations of the whole process.
func TestCostOfUnknownIssuersIsLinear(t *testing.T) {
	allocated := func(n int) int64 {
		bytes, _ := costOfOpen(t, "issuers:\n"+numbered(n, "- {name: i%[1]d, issuer: 'https://i%[1]d'}")+
			"clients:\n"+numbered(n, "- {id: c%d, assertions: [{issuer: x, subject: s}]}"))
		return bytes
	}

	if few, many := allocated(200), allocated(800); many > 5*few {
		t.Errorf("allocated %d bytes for four times the entries, want about four times %d", many, few)
	}
}

func TestManyInvalidEntriesStopNoOther(t *testing.T) {
	t.Parallel()
	r, err := clients.Open(newConfig(t, "clients:\n"+numbered(1100, "- {id: c%d, x: y}")+"- {id: valid}\n"))
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "active clients", r.IDs(), []string{"valid"})
	last := r.List()[1099].Client
	expect.Equal(t, "ID of the last invalid entry", last.ID, "c1099")
	expect.Equal(t, "whether it is rejected", last.Rejected, true)
}
