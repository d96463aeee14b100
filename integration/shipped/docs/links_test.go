package docs_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"signet/testutil"
	"signet/testutil/doctest"
)

var (
	// link matches a Markdown link and captures its target.
	link = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	// manualPage matches the path of a page in docs/, with an optional anchor.
	manualPage = regexp.MustCompile(`docs/(recipes/)?[\w.-]+\.md(#[\w-]+)?`)
	// explicitAnchor matches an HTML anchor, as opposed to one that is generated from a
	// heading.
	explicitAnchor = regexp.MustCompile(`(?m)^<a id="([\w-]+)"></a>$`)
)

// tree is the repository's file tree.
var tree = os.DirFS("../../..")

// TestLinks checks that links point to existing files and anchors. It covers relative links
// in Markdown files, as well as references to the manual in other files, such as Go code
// and alerts.
func TestLinks(t *testing.T) {
	t.Parallel()
	extensions := []string{".md", ".go", ".yaml", ".yml", ".json", ".sh", ".html", ".tmpl"}

	anchors := map[string][]string{} // caches each file's anchors
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		if entry.IsDir() {
			if testutil.IsGeneratedOrHidden(name) {
				return fs.SkipDir
			}
			return nil
		}

		if !slices.Contains(extensions, path.Ext(name)) {
			return nil
		}
		targets, err := linksIn(name)
		if err != nil {
			return err
		}
		for _, target := range targets {
			if err := checkLink(target, anchors); err != nil {
				t.Errorf("%s refers to %s: %v", name, target, err)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// releasedLinks lists the pages and anchors that released versions of Signet cite in their
// binaries, alerts, charts and example files. Users of those versions look them up in the
// current manual, so a page must keep its name, and a renamed heading must keep its old
// name as an explicit anchor. This command prints the candidates for a new release:
//
//	git grep -ohE 'docs/(recipes/)?[a-z-]+\.md(#[a-z0-9-]+)?' COMMIT -- ':!*.md' ':!*_test.go' | sort -u
//
// The list omits the pages capacity.md, clouds.md and moving.md of 0.5.0 and earlier, and
// one anchor that only comments used.
var releasedLinks = []string{
	"docs/api.md",
	"docs/audit-reference.md",
	"docs/audit-reference.md#accept-before-the-job-runs",
	"docs/audit-reference.md#complete-evidence",
	"docs/audit-reference.md#findings",
	"docs/audit-reference.md#the-accept-file",
	"docs/audit-reference.md#trace-verdicts",
	"docs/audit.md",
	"docs/audit.md#accept-an-expected-finding",
	"docs/audit.md#compare-both-logs",
	"docs/audit.md#every-night",
	"docs/audit.md#generate-an-audit-report",
	"docs/audit.md#make-vault-log-heads",
	"docs/audit.md#resolve-a-failed-night",
	"docs/clients-reference.md#invalid-entries",
	"docs/clients-reference.md#reading-a-diff",
	"docs/clients.md#change-a-client",
	"docs/clients.md#test-a-rule-before-you-deploy-it",
	"docs/code.md",
	"docs/commands.md",
	"docs/commands.md#confirmation",
	"docs/compatibility.md",
	"docs/configuration.md",
	"docs/configuration.md#auditor",
	"docs/configuration.md#constraints-between-settings",
	"docs/configuration.md#jwts",
	"docs/configuration.md#rings",
	"docs/getting-tokens.md",
	"docs/getting-tokens.md#github-actions",
	"docs/getting-tokens.md#gitlab-cicd",
	"docs/getting-tokens.md#matching-workloads",
	"docs/getting-tokens.md#tell-an-api-which-workload-calls",
	"docs/getting-tokens.md#workload-identity",
	"docs/how-it-works.md",
	"docs/incidents.md",
	"docs/incidents.md#leaked-client-secret",
	"docs/incidents.md#log-out-all-users",
	"docs/incidents.md#replace-an-exported-key",
	"docs/incidents.md#signing-key-compromise",
	"docs/incidents.md#stolen-vault-credentials-or-compromised-host",
	"docs/install.md",
	"docs/jwks-mirror.md",
	"docs/key-rotation.md",
	"docs/key-rotation.md#change-the-signing-algorithm",
	"docs/key-rotation.md#clocks",
	"docs/key-rotation.md#key-lifecycle",
	"docs/key-rotation.md#redis-was-restored-from-a-backup-or-lost",
	"docs/key-rotation.md#the-keeper-is-down-or-has-lost-its-login",
	"docs/key-rotation.md#vault-was-restored-from-a-backup",
	"docs/kubernetes-reference.md",
	"docs/kubernetes.md",
	"docs/kubernetes.md#give-a-pod-a-token-with-a-sidecar",
	"docs/kubernetes.md#upgrade-checks",
	"docs/log-shipping.md#alerts",
	"docs/login.md",
	"docs/namespaces.md",
	"docs/namespaces.md#set-up-signet-in-a-namespace",
	"docs/nightly-audit-kubernetes.md",
	"docs/nightly-audit.md",
	"docs/nightly-audit.md#enable-the-schedule",
	"docs/nightly-audit.md#give-the-job-a-vault-login",
	"docs/nightly-audit.md#prepare-vaults-audit-file",
	"docs/nightly-audit.md#switch-an-existing-job",
	"docs/operations.md",
	"docs/operations.md#alarms",
	"docs/operations.md#failure-modes",
	"docs/operations.md#logs",
	"docs/operations.md#run-replicas",
	"docs/operations.md#signetcannotsign",
	"docs/operations.md#signetcertificatedue",
	"docs/operations.md#signetclientratejumped",
	"docs/operations.md#signetclientratelimited",
	"docs/operations.md#signetclientsdiffer",
	"docs/operations.md#signetclientsecretexpiring",
	"docs/operations.md#signetclientsstale",
	"docs/operations.md#signetconnectionsfull",
	"docs/operations.md#signetexpiringsecretinuse",
	"docs/operations.md#signetfault",
	"docs/operations.md#signetfaultysignature",
	"docs/operations.md#signetgone",
	"docs/operations.md#signetguessing",
	"docs/operations.md#signetkeeperlate-signetkeeperfails-signetkeeperrefused-signetretirementmissing",
	"docs/operations.md#signetkeyold-signetkeeperstopped",
	"docs/operations.md#signetloglinesdropped",
	"docs/operations.md#signetminimumslowered",
	"docs/operations.md#signetnoversionsigns",
	"docs/operations.md#signetreconcilefailed",
	"docs/operations.md#signetreconcilemissing",
	"docs/operations.md#signetrecordslost",
	"docs/operations.md#signetrecordsunwritable",
	"docs/operations.md#signetredisaway",
	"docs/operations.md#signetredisfilling",
	"docs/operations.md#signetredislostrevocations",
	"docs/operations.md#signetredisnearlyfull",
	"docs/operations.md#signetrefreshkeymissing-signetrefreshkeyalarm",
	"docs/operations.md#signetreplicadown",
	"docs/operations.md#signetreplicasdisagree",
	"docs/operations.md#signetrevocationsunread-signetrevocationslost",
	"docs/operations.md#signetringalarm-signetkeyoutoforder",
	"docs/operations.md#signetringnotice",
	"docs/operations.md#signetringunread",
	"docs/operations.md#signetsessionquotafilling",
	"docs/operations.md#signetsessionquotanearlyfull",
	"docs/operations.md#signetsessionschanged",
	"docs/operations.md#signetslow-signetoverloaded",
	"docs/operations.md#signettokensmisused",
	"docs/operations.md#signetunavailable-signethttperrors",
	"docs/operations.md#signetvaultcheck-signetvaultrefuses-signetvaultlimits",
	"docs/operations.md#signetvaultlogin",
	"docs/packaging.md#install-without-a-package",
	"docs/performance.md",
	"docs/performance.md#find-the-bottleneck",
	"docs/production.md",
	"docs/production.md#add-more-hosts",
	"docs/production.md#token-limits",
	"docs/recipes/clouds.md",
	"docs/recipes/dpop.md",
	"docs/recipes/gateways.md",
	"docs/recipes/github.md#rotate-a-profiles-key",
	"docs/recipes/moving.md",
	"docs/recipes/post-quantum.md",
	"docs/recovery.md",
	"docs/recovery.md#repeat-revocations",
	"docs/recovery.md#restore-vault",
	"docs/redis-reference.md",
	"docs/redis-reference.md#add-tls-to-a-running-server",
	"docs/redis-reference.md#require-a-password-on-a-running-server",
	"docs/redis-reference.md#save-a-change",
	"docs/redis.md",
	"docs/redis.md#restore-from-a-backup",
	"docs/redis.md#server-settings",
	"docs/security.md#personal-data-and-retention",
	"docs/sessions.md#session-quotas",
	"docs/testing.md",
	"docs/tour.md",
	"docs/users.md#1-register-the-identity-provider",
	"docs/users.md#settings-for-each-provider",
	"docs/vault-reference.md#other-auth-methods",
	"docs/vault-reference.md#rotate-the-refresh-token-mac-key",
	"docs/vault-reference.md#secrets-in-the-audit-log",
	"docs/vault.md",
	"docs/vault.md#audit-devices",
	"docs/vault.md#checking-it",
	"docs/vault.md#make-vault-log-heads",
	"docs/vault.md#rotate-the-secret-id",
	"docs/vault.md#the-key-behind-refresh-tokens",
	"docs/vault.md#token-for-setup",
	"docs/verifying.md",
}

// TestReleasedLinks checks that every page and anchor that a release cites still exists.
func TestReleasedLinks(t *testing.T) {
	t.Parallel()
	anchors := map[string][]string{}
	for _, target := range releasedLinks {
		if err := checkLink(target, anchors); err != nil {
			t.Errorf("a released version refers to %s: %v", target, err)
		}
	}
}

// linksIn returns a file's link targets as repository-relative paths with optional anchors.
func linksIn(name string) (targets []string, err error) {
	text, err := fs.ReadFile(tree, name)
	if err != nil {
		return nil, err
	}
	if path.Ext(name) != ".md" {
		return manualPage.FindAllString(string(text), -1), nil
	}
	for _, match := range link.FindAllStringSubmatch(doctest.Page{Text: string(text)}.Prose(), -1) {
		target := match[1]
		if strings.Contains(target, "://") || strings.HasPrefix(target, "mailto:") {
			continue
		}
		file, anchor, _ := strings.Cut(target, "#")
		if file == "" {
			file = path.Base(name) // same page
		}
		targets = append(targets, path.Join(path.Dir(name), file)+"#"+anchor)
	}
	return targets, nil
}

// checkLink returns an error if target does not exist. The anchors map caches each file's
// anchors.
func checkLink(target string, anchors map[string][]string) error {
	file, anchor, _ := strings.Cut(target, "#")
	info, err := fs.Stat(tree, file)
	if err != nil {
		return err
	}
	if anchor == "" || info.IsDir() {
		return nil
	}

	if _, cached := anchors[file]; !cached {
		text, err := fs.ReadFile(tree, file)
		if err != nil {
			return err
		}
		for _, title := range (doctest.Page{Text: string(text)}).Headings() {
			anchors[file] = append(anchors[file], anchorOf(title))
		}
		for _, match := range explicitAnchor.FindAllStringSubmatch(string(text), -1) {
			anchors[file] = append(anchors[file], match[1])
		}
	}

	if !slices.Contains(anchors[file], anchor) {
		return fmt.Errorf("%s has no heading #%s", file, anchor)
	}
	return nil
}

// anchorOf returns the anchor that GitHub and GitLab generate for a heading.
func anchorOf(text string) string {
	text = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(text, "$1") // replace each link with its text
	text = regexp.MustCompile(`[^\w\s-]`).ReplaceAllString(strings.ToLower(text), "")
	return strings.ReplaceAll(text, " ", "-")
}
