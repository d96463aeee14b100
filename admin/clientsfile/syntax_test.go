package clientsfile_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"signet/admin/clientsfile"
	"signet/clients"
)

func isJSON(text string) bool { return json.Valid([]byte(strings.TrimPrefix(text, "\ufeff"))) }

// jsonLayouts returns a JSON text as various programs would format it.
func jsonLayouts(t *testing.T, text string) map[string]string {
	t.Helper()
	var compact, indented bytes.Buffer
	if err := json.Compact(&compact, []byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := json.Indent(&indented, []byte(text), "", "  "); err != nil {
		t.Fatal(err)
	}
	return map[string]string{
		"one line": text,
		"compact":  compact.String(),
		"indented": indented.String() + "\n",
		"Windows":  "\ufeff" + strings.ReplaceAll(indented.String(), "\n", "\r\n"),
	}
}

func TestJSONStaysJSON(t *testing.T) {
	t.Parallel()
	rotation := expiringOld
	rotation.New.Expires = today.AddDate(0, 3, 0)

	for name, secrets := range map[string]string{
		"no setting": ``,
		"no secrets": `, "secrets": []`,
		"hashes":     `, "secrets": ["OLDER", "OLD"]`,
		"mappings":   `, "secrets": [{"hash": "OLDER"}, {"expires": "2030-01-01", "hash": "OLD"}]`,
		"expired":    `, "secrets": [{"hash": "OLD", "expires": "2020-01-01"}]`,
	} {
		for layout, text := range jsonLayouts(t, withHashes(`{"clients": [{"id": "x"`+secrets+`}]}`)) {
			t.Run(name+"/"+layout, func(t *testing.T) {
				t.Parallel()
				check := func(step string, err error) {
					t.Helper()
					if err != nil || !isJSON(text) {
						t.Fatalf("%s: got %v\n%s", step, err, text)
					}
					mustOpen(t, text)
				}

				var err error
				text, _, _, err = rotation.Apply(nil, "clients.yaml", text, "x")
				check("rotating", err)
				text, _, err = clientsfile.DropOldSecrets(nil, "clients.yaml", text, "x", today)
				check("dropping", err)
				text, _, err = clientsfile.Remove(nil, "clients.yaml", text, "x")
				check("removing the only client", err)
				for _, id := range []string{"a", "b"} {
					text, err = clientsfile.Entry{ID: id, Secrets: []string{clients.Hash(id)}, Expires: today}.AddTo(nil, "clients.yaml", text)
					check("adding "+id, err)
				}
				text, _, err = clientsfile.Remove(nil, "clients.yaml", text, "b")
				check("removing the last client", err)
			})
		}
	}
}

func TestEntryHasSameSettingsInBrackets(t *testing.T) {
	t.Parallel()
	entry := clientsfile.Entry{
		ID: "007", Secrets: []string{clients.Hash("new")}, Expires: today, Grants: []string{"client_credentials", "issue"},
		Audiences: []string{"https://api.example.com/?a&b"}, Scopes: []string{"orders:*", "true"}, Subjects: []string{`<é "#" \ 😀>`},
		OwnClaims: `{level: 12345678901234567890, ratio: 0.5, tenant: "007", roles: [a, true]}`, Introspect: true,
	}
	want, _ := clients.ParseDocument("clients.yaml", renderFile(t, entry)).Client(entry.ID)
	files := jsonLayouts(t, `{"clients": [{"id": "old"}]}`)
	files["YAML"] = "clients: [{id: old}] # comment\n"

	for name, text := range files {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			edited, err := entry.AddTo(nil, "clients.yaml", text)
			if err != nil {
				t.Fatal(err)
			}

			after := clients.ParseDocument("clients.yaml", edited)
			if !after.Defines("old") {
				t.Errorf("the old client is missing:\n%s", edited)
			}

			got, _ := after.Client(entry.ID)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("new client (-got +want):\n%s\n%s", cmp.Diff(got, want, allFields), edited)
			}
		})
	}
}

// A file that cannot be edited is not called invalid, and the error has the text to add.
func TestAddToUnsupportedLayout(t *testing.T) {
	t.Parallel()
	const asYAML = "\n  - id: new\n    secrets: [\"HASH\"]"
	entry := clientsfile.Entry{ID: "new", Secrets: []string{clients.Hash("new")}}
	for name, c := range map[string]struct{ file, want string }{
		"indented document":      {"  clients:\n  - id: old\n", asYAML},
		"end marker":             {"clients:\n  - id: old\n...\n", asYAML},
		"dash on its own line":   {"clients:\n  -\n    id: old\n    scopes:\n      - read\n", asYAML},
		"JSON with only issuers": {`{"issuers": [{"name": "ci", "issuer": "https://ci"}]}`, `{"id":"new","secrets":["HASH"]}`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mustOpen(t, c.file)
			_, err := entry.AddTo(nil, "clients.yaml", c.file)
			if err == nil || !strings.HasPrefix(err.Error(), "cannot safely edit") {
				t.Fatalf("got error %v, want a refusal to edit", err)
			}
			if !strings.HasSuffix(err.Error(), c.want) {
				t.Errorf("got %v, want an error that ends in %s", err, c.want)
			}
		})
	}
}

func FuzzAddTo(f *testing.F) {
	for _, text := range []string{"", "clients:\n- id: a\n...\n", "clients: [{id: a}, ]", `{"clients":[]}`, "{\"clients\": [\n {\"id\": \"a\"}\n]}"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		edited, err := clientsfile.Entry{ID: "new"}.AddTo(nil, "clients.yaml", text)
		if err != nil {
			return
		}
		if _, valid := clients.ParseDocument("clients.yaml", edited).Client("new"); !valid || isJSON(text) && !isJSON(edited) {
			t.Errorf("%q became %q", text, edited)
		}
	})
}
