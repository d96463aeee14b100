package stack

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// start starts all parts of the stack. Each step needs what the steps before it have started.
func (s *stack) start(ctx context.Context) error {
	if err := s.prepare(ctx); err != nil {
		return err
	}
	steps := []struct {
		what string
		run  func(context.Context) error
	}{
		{what: "starting Vault", run: s.startVault},
		{what: "starting Redis", run: s.startRedis},
		{what: "writing the demo configuration", run: s.writeConfig},
		{what: "signet vault init: keys, policies, AppRole", run: s.vaultInit},
		{what: "signet serve: waiting until it can sign", run: s.startSignet},
		{what: "asking for a first token", run: s.getFirstToken},
	}
	for _, step := range steps {
		if err := s.progress.step(ctx, step.what, step.run); err != nil {
			return err
		}
	}
	return s.announce()
}

// prepare locks the directories, removes the env file of an earlier run, and chooses Signet's
// ports. So an error in the user's settings is reported before anything runs.
func (s *stack) prepare(ctx context.Context) error {
	unlock, err := lockDir(s.Dir, "set SIGNET_DEVSTACK_DIR to another directory")
	if err != nil {
		return err
	}
	s.onClose(unlock)
	if s.Data != "" {
		unlock, err := lockDir(s.Data, "use another -data")
		if err != nil {
			return err
		}
		s.onClose(unlock)
	}
	if err := removeOld(s.envPath()); err != nil {
		return err
	}
	if s.addr.public, err = findAddress(ctx, s.PublicPort, "SIGNET_PORT"); err != nil {
		return err
	}
	s.addr.ops, err = findAddress(ctx, s.OpsPort, "SIGNET_OPS_PORT")
	return err
}

func (s *stack) envPath() string { return filepath.Join(s.Dir, "env") }

// startVault starts Vault, and switches its audit log on.
func (s *stack) startVault(ctx context.Context) error {
	if err := os.MkdirAll(filepath.Dir(s.records), 0o700); err != nil {
		return fmt.Errorf("making a directory for the logs: %w", err)
	}
	log, err := os.OpenFile(filepath.Join(s.Dir, "vault.log"), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("opening vault's log: %w", err)
	}
	s.onClose(func() { _ = log.Close() })
	cfg := VaultConfig{Log: log, AuditLog: s.vaultLog}
	if s.Data == "" {
		// Without kept data each run has a new Vault with new keys. So the logs of the last run are
		// useless. Commands such as `signet keys revoke` write their records to a second file, with the
		// ending .commands.
		if err := errors.Join(removeOld(s.vaultLog), removeOld(s.records), removeOld(s.records+".commands")); err != nil {
			return err
		}
	} else {
		cfg.Storage = filepath.Join(s.Data, "vault")
	}

	cfg.Listener, err = listen(ctx, s.VaultPort, "SIGNET_VAULT_PORT")
	if err != nil {
		return err
	}
	s.vault, err = s.StartVault(ctx, cfg)
	if err != nil {
		_ = cfg.Listener.Close() // an error means that StartVault has closed the listener already
		return err
	}
	s.onClose(func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if err := s.vault.Close(closing); err != nil {
			s.progress.say("stopping Vault: " + err.Error())
		}
	})
	s.addr.vault = cfg.Listener.Addr().String()
	client := vaultClient{url: "http://" + s.addr.vault, token: s.vault.RootToken, http: newHTTPClient()}
	return client.enableAudit(ctx, s.vaultLog)
}

// startRedis starts Redis.
func (s *stack) startRedis(ctx context.Context) (err error) {
	s.redis, err = startRedis(ctx, s.Config)
	if err != nil {
		return err
	}
	s.onClose(s.redis.stop)
	s.addr.redis = s.redis.addr
	return nil
}

func (s *stack) configPath() string { return filepath.Join(s.Dir, "signet.yaml") }

// writeConfig writes signet.yaml and clients.yaml.
func (s *stack) writeConfig(context.Context) (err error) {
	secretFile := ""
	if s.Data != "" {
		secretFile = filepath.Join(s.Data, "client-secret")
	}
	s.secret, err = keptSecret(secretFile)
	if err != nil {
		return err
	}
	return errors.Join(
		replaceFile(filepath.Join(s.Dir, "clients.yaml"), clientsYAML(hashSecret(s.secret))),
		replaceFile(s.configPath(), signetYAML(s.addr, s.Algorithms, s.RSABits, s.records)),
	)
}

// vaultInit runs `signet vault init`, as an operator does. Only this command gets the root token. It
// writes the credentials of two logins: that of `signet serve`, which signs, and that of the keeper,
// which rotates the keys.
func (s *stack) vaultInit(ctx context.Context) error {
	return program{
		Name: "signet vault init",
		Path: s.Signet,
		Args: []string{
			"vault", "init", "--config", s.configPath(), "--credentials-dir", filepath.Join(s.Dir, "credentials"),
			"--keeper-credentials-dir", filepath.Join(s.Dir, "keeper"),
		},
		Env: cleanEnv("VAULT_ADDR=http://"+s.addr.vault, "VAULT_TOKEN="+s.vault.RootToken),
		Log: filepath.Join(s.Dir, "vault-init.log"),
	}.run(ctx)
}

// startSignet starts `signet serve`, and waits until it can sign.
func (s *stack) startSignet(ctx context.Context) (err error) {
	s.signet, err = program{
		Name: "signet serve",
		Path: s.Signet,
		Args: []string{"serve", "--config", s.configPath()},
		Log:  filepath.Join(s.Dir, "signet.log"),
	}.start()
	if err != nil {
		return err
	}
	s.onClose(s.signet.stop)
	client := newHTTPClient()
	opsURL := "http://" + s.addr.ops
	return s.signet.awaitReady(ctx, time.Minute, func(ctx context.Context) error {
		if err := getOK(ctx, client, opsURL+"/readyz"); err != nil {
			return err
		}
		return getOK(ctx, client, opsURL+"/readyz/sign")
	})
}

// getFirstToken gets an access token, which shows that all parts of the stack work together.
func (s *stack) getFirstToken(ctx context.Context) error {
	return getToken(ctx, newHTTPClient(), "http://"+s.addr.public, demoClient, s.secret)
}

// announce writes the env file, by which scripts know that the stack is ready, and prints the
// commands to try.
func (s *stack) announce() error {
	if err := replaceFile(s.envPath(), envFile(s.variables())); err != nil {
		return err
	}
	s.onClose(func() { _ = os.Remove(s.envPath()) })
	s.progress.say(demo(s))
	return nil
}

// variables returns the variables of the env file. Their names must stay: scripts and tests use
// them.
func (s *stack) variables() []variable {
	return []variable{
		{name: "SIGNET_URL", value: "http://" + s.addr.public},
		{name: "SIGNET_OPS_URL", value: "http://" + s.addr.ops},
		{name: "SIGNET_CLIENT_ID", value: demoClient},
		{name: "SIGNET_CLIENT_SECRET", value: s.secret},
		{name: "VAULT_ADDR", value: "http://" + s.addr.vault},
		{name: "VAULT_TOKEN", value: s.vault.RootToken},
		{name: "SIGNET_RING", value: ringName(s.Algorithms[0])},
		{name: "REDIS_URL", value: "redis://" + s.addr.redis},
		{name: "SIGNET_CONFIG", value: s.configPath()},
		{name: "SIGNET_VAULT_LOG", value: s.vaultLog},
		{name: "SIGNET_RECORDS", value: s.records},
	}
}
