package clientcmd

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"signet/admin/clientaccess"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/internal/regularfile"
	"signet/internal/strictyaml"
)

// A loadedView is a view and the clients path from which it was loaded.
type loadedView struct {
	*clientaccess.View

	clientsPath string
}

// errNoClients marks a failure to read the clients, as opposed to signet.yaml.
var errNoClients = errors.New("cannot read the clients")

// loadView loads a configuration as `signet serve --check --without-secrets` does. Violations
// become part of the view. A nonempty clientsPath overrides clients.file.
func loadView(configPath, clientsPath string) (loadedView, error) {
	cfg, err := config.LoadForCheck(configPath)
	if err != nil && isClientsFile(configPath) {
		return loadedView{}, cli.Usagef("%s is a clients file; give the path of the signet.yaml that names it", configPath)
	}
	if err != nil {
		return rejectedView(err, "", clientsPath)
	}
	cfg.Clients.File = cmp.Or(clientsPath, cfg.Clients.File)
	registry, err := cli.ReadClientsOffHost(cfg)
	if err != nil {
		return rejectedView(fmt.Errorf("%w: %w", errNoClients, err), cfg.SHA256(), cfg.Clients.File)
	}
	return loadedView{clientaccess.New(cfg, registry), cfg.Clients.File}, nil
}

// isClientsFile reports whether the file at path has a list of clients and no issuer.
func isClientsFile(path string) bool {
	data, err := regularfile.Read(path, 1<<20)
	if err != nil {
		return false
	}
	root := strictyaml.Parse(data).Root()
	return !root.Has("issuer") && len(root.Maps("clients")) > 0
}

func rejectedView(err error, configSHA256, clientsPath string) (loadedView, error) {
	if violations, ok := errors.AsType[*clients.Error](err); ok {
		v := clientaccess.Rejected(violations)
		v.ConfigSHA256 = configSHA256
		return loadedView{v, clientsPath}, nil
	}
	return loadedView{}, err
}

// reportProblems prints the view's warnings and errors, and fails if there are errors.
func (v loadedView) reportProblems(cmd *cobra.Command) error {
	printLines(cmd, cli.LabelWarning, "", v.Warnings)
	printLines(cmd, cli.LabelRejected, "", v.Errors)
	if len(v.Errors) > 0 {
		return fmt.Errorf("%w: running replicas keep a rejected entry while its text is unchanged, so they may allow more than is shown; fix the errors above", cli.ErrFound)
	}
	return nil
}

func printLines(cmd *cobra.Command, label cli.Label, prefix string, lines []string) {
	for _, line := range lines {
		label.PrintErrf(cmd, "%s%s", prefix, cli.Sanitize(line))
	}
}
