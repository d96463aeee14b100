package servecmd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"signet/admin/setup"
	"signet/audit/journal"
	"signet/clients"
	"signet/cmd/signet/internal/cli"
	"signet/config"
	"signet/httpapi"
	"signet/internal/logbuffer"
	"signet/server"
	"signet/server/connect"
)

// NewServe returns the command `signet serve`.
func NewServe() *cobra.Command {
	var path, level string
	var check, withoutSecrets bool
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Serve tokens",
		Long: `Serve tokens.

If Vault or Redis cannot be reached, the service does not end. It reports that it is
not ready, and tries again. If a key in Vault does not fit the configuration, the
service ends with exit code 1, and the message names the command that repairs it.

With --check, the command only checks configuration, clients, secrets and
certificates. It lists every violation with its line and a remedy. Exit code 0 if
there is no violation, and 3 otherwise. A pipeline that checks a change before it is
merged has no secrets: add --without-secrets there.`,
		Example: `  signet serve --config signet.yaml --check
  signet serve --config signet.yaml --check --without-secrets
  signet serve --config signet.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			logger, flush, err := newLogger(cmd.ErrOrStderr(), level)
			if err != nil {
				return err
			}
			defer flush()
			if check {
				return checkConfig(cmd, path, withoutSecrets)
			}
			if withoutSecrets {
				return cli.Usagef("--without-secrets goes with --check: the service needs them")
			}
			cfg, err := config.Load(path)
			if err != nil {
				return err
			}
			return server.Serve(cmd.Context(), cfg, cli.Version(cmd), cli.Stdout(cmd), logger)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&path, "config", cli.LocalConfig, "the configuration file; with --check also "+cli.InstalledConfig+", if there is none here")
	flags.BoolVar(&check, "check", false, "only validate, then end")
	flags.BoolVar(&withoutSecrets, "without-secrets", false, "with --check: leave out the secrets, certificates and CAs that only the service's host has")
	flags.StringVar(&level, "log-level", "info", "debug, info, warn or error")
	return cmd
}

// logWait is how long the log may hold back the line of a request, to write it together with those
// of other requests.
const logWait = 10 * time.Millisecond

// newLogger returns a logger that writes JSON lines to w. flush writes the lines that are still
// held back; it must be called before the process ends.
func newLogger(w io.Writer, levelName string) (logger *slog.Logger, flush func(), err error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(levelName)); err != nil {
		return nil, nil, cli.Usagef("--log-level %s: use debug, info, warn or error", levelName)
	}
	lines := logbuffer.New(w, logWait)
	return slog.New(logbuffer.JSON(lines, level, httpapi.RequestLine)), lines.Flush, nil
}

// checkConfig does what `signet serve --check` does: it checks everything that can be known without
// Vault and Redis.
//
// Root can read every file, but the service may not. So if root runs the check, checkConfig checks
// a second time as the owner of the directory, because the service most likely runs as that user.
// What only the second check finds is printed as a note, and is no violation: the service may also
// run as another user.
//
// With withoutSecrets, the check runs elsewhere than on the service's host. It then leaves out everything that is
// only there: secrets, certificates, authorities, users and the directory of the issuance records.
func checkConfig(cmd *cobra.Command, path string, withoutSecrets bool) error {
	cfg, registry, err := validate(path, withoutSecrets)
	lacksSecrets := cfg != nil && !withoutSecrets && cfg.CheckFiles() != nil
	if lacksSecrets {
		return fmt.Errorf("%w\nelsewhere than on the service's host, such as in a pipeline, add --without-secrets", err)
	}
	if err != nil {
		return err
	}
	if !withoutSecrets {
		checkAsService(cmd, path, cfg)
	}
	for _, w := range slices.Concat(cfg.Warnings(), cfg.CertificatesToRenew(time.Now())) {
		cmd.PrintErrf("warning: %s\n", w.Text())
	}
	for _, w := range registry.Warnings() {
		cmd.PrintErrf("warning: %s\n", w)
	}
	if note := cfg.PlainHTTP(); note != "" {
		cmd.PrintErrf("note: %s\n", note)
	}
	if registry.Len() == 0 {
		cmd.PrintErrf("note: %s lists nobody: no request can be authenticated; `signet client new` makes an entry\n", cfg.Clients.File)
	}
	cmd.Printf("%s is valid\n", path)
	return nil
}

// checkAsService makes the second check of checkConfig, and prints what it finds.
func checkAsService(cmd *cobra.Command, path string, cfg *config.Config) {
	dir := filepath.Dir(cfg.Path())
	user := "this user"
	// Become changes the user of this process for good, so the owner also makes the checks below.
	if owner, ok := setup.OwnerOf(dir); ok && owner.Become() == nil {
		user = "the user " + owner.Name
		if _, _, err := validate(path, false); err != nil {
			cmd.PrintErrf("note: %s owns %s, and `signet serve` ends if it runs as that user; `chown` what root has written there:\n%v\n", owner.Name, dir, err)
		}
	}
	if err := checkWritable(cfg.Audit.File); err != nil { // also only a note: the service may run as another user
		cmd.PrintErrf("note: audit.file: %s cannot write it: %v; `signet serve` ends if it cannot either\n", user, err)
	}
}

// checkWritable returns an error if this user could not write to the file at path. If the file
// does not exist, checkWritable checks the nearest existing directory above it, because a replica
// makes the missing directories.
func checkWritable(path string) error {
	if path == "" {
		return nil
	}
	for {
		err := unix.Access(path, unix.W_OK)
		if err == nil {
			return nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %w", path, err)
		}
		path = filepath.Dir(path)
	}
}

// validate reads the configuration and all files that it names, or all but the secrets, certificates and
// authorities. It returns all violations together, as one error.
func validate(path string, withoutSecrets bool) (*config.Config, *clients.Registry, error) {
	cfg, err := config.Load(path)
	if err != nil {
		return nil, nil, cli.MarkViolations(err)
	}
	var problems []error
	if !withoutSecrets {
		problems = append(problems, cli.MarkViolations(cfg.CheckFiles()))
	}
	registry, err := cli.ReadClients(cfg)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		problems = append(problems, fmt.Errorf("%w: %w", cli.ErrFound, connect.MissingClientsFile(err, cfg)))
	case err != nil:
		problems = append(problems, cli.MarkViolations(err))
	default:
		for _, refused := range registry.Errors() {
			problems = append(problems, cli.MarkViolations(refused))
		}
	}
	// A foreign file may be the clients file, or signet.yaml itself.
	err = journal.CheckFile(cfg.Audit.File)
	if errors.Is(err, journal.ErrNotJournal) || errors.Is(err, journal.ErrNotRegular) {
		problems = append(problems, fmt.Errorf("%w: %w", cli.ErrFound, server.RecordsError(cfg.Audit.File, err)))
	}
	return cfg, registry, errors.Join(problems...)
}
