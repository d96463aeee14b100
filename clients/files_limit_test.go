package clients_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"signet/clients"
	"signet/testutil"
)

func TestDirectoryWithTooManyFiles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		path := filepath.Join(dir, "a.yaml")
		testutil.WriteFile(t, path, validFileA)
		f := newFixture(t, dir)

		wantLimit := func(step string, errs ...error) {
			t.Helper()
			if len(errs) != 1 || !strings.Contains(fmt.Sprint(errs[0]), "more than 20,000 clients files") {
				t.Errorf("%s: got %.200v, want one error that names the limit", step, errs)
			}
		}
		var extra []string
		for n := range 20_000 {
			extra = append(extra, filepath.Join(dir, fmt.Sprintf("%d.yaml", n)))
			mustSucceed(t, os.Link(path, extra[n]))
		}

		_, err := clients.Open(clients.Config{Path: dir})
		wantLimit("Open", err)
		wantLimit("Draft", clients.Draft(clients.Config{Path: dir}, "a.yaml", validFileB).Errors()...)
		wantLimit("Reload", f.Reload())
		if !f.hasClient("a")() {
			t.Error("client a stopped before a minute had passed")
		}

		time.Sleep(time.Minute)
		wantLimit("Reload after a minute", f.Reload())
		if client, ok := f.Lookup("a"); !ok || !client.Rejected {
			t.Errorf("got client %+v after a minute, want a rejected one", client)
		}

		for _, name := range extra {
			mustSucceed(t, os.Remove(name))
		}
		mustSucceed(t, f.Reload())
		if !f.hasClient("a")() {
			t.Error("client a did not resume")
		}
	})
}
