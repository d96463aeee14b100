package setupcmd

import (
	"bufio"
	"strings"
	"testing"

	"signet/admin/setup"
)

// TestInitAsks answers all questions of `signet init`. Each answer must be in the new signet.yaml.
func TestInitAsks(t *testing.T) {
	t.Parallel()
	conversation := []struct{ question, answer, written string }{
		{
			question: "The URL that tokens name as their issuer (http://127.0.0.1:8080 to try it here)",
			answer:   "https://tokens.example.com",
			written:  `issuer: "https://tokens.example.com"`,
		},
		{
			question: "Vault's URL",
			answer:   "https://vault.example.com:8200",
			written:  `address: "https://vault.example.com:8200"`,
		},
		{
			question: "Redis's host:port",
			answer:   "redis.example.com:6379",
			written:  `addresses: ["redis.example.com:6379"]`,
		},
	}
	questions, answers := "", ""
	for _, c := range conversation {
		questions += c.question + ": "
		answers += c.answer + "\n"
	}

	var o initOptions
	var asked strings.Builder
	if err := o.ask(t.Context(), bufio.NewReader(strings.NewReader(answers)), &asked); err != nil {
		t.Fatal(err)
	}
	if asked.String() != questions {
		t.Errorf("asked %q, want %q", &asked, questions)
	}
	files, err := o.Configuration(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range conversation {
		if text := string(files["signet.yaml"]); !strings.Contains(text, c.written) {
			t.Errorf("%s: %s: no %s in\n%s", c.question, c.answer, c.written, text)
		}
	}
}

// TestInitAsksOnlyWhatIsMissing gives two of three values by flags, so that only one question must
// be asked. The user answers it with an empty line, which must count as no answer.
func TestInitAsksOnlyWhatIsMissing(t *testing.T) {
	t.Parallel()
	o := initOptions{Options: setup.Options{Issuer: "https://t", Redis: "r:1"}}
	var asked strings.Builder
	if err := o.ask(t.Context(), bufio.NewReader(strings.NewReader("\n")), &asked); err != nil {
		t.Fatal(err)
	}
	if asked.String() != "Vault's URL: " {
		t.Errorf("asked %q", &asked)
	}
	if got := strings.Join(o.unanswered(), " "); got != "--vault" {
		t.Errorf("unanswered: %s", got)
	}
}
