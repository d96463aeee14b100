package stack

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

// defaultRSABits is the RSA key size that `signet init` chooses by default.
const defaultRSABits = 3072

func usesRSA(algorithm string) bool {
	return strings.HasPrefix(algorithm, "RS") || strings.HasPrefix(algorithm, "PS")
}

// FromArgs builds a Config from args and the SIGNET_* environment variables. The caller
// must set StartVault.
func FromArgs(args []string, stdout, stderr io.Writer) (Config, error) {
	cfg := Config{
		Dir:          cmp.Or(os.Getenv("SIGNET_DEVSTACK_DIR"), ".devstack"),
		PublicPort:   cmp.Or(os.Getenv("SIGNET_PORT"), "8080"),
		OpsPort:      cmp.Or(os.Getenv("SIGNET_OPS_PORT"), "9090"),
		VaultPort:    os.Getenv("SIGNET_VAULT_PORT"),
		RedisPort:    os.Getenv("SIGNET_REDIS_PORT"),
		RedisServers: []string{"redis-server", "valkey-server"},
		Out:          stdout,
	}
	flags := flag.NewFlagSet("run", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Data, "data", "", "directory for persistent Vault and Redis data (uses the embedded Vault); if empty, data is kept in memory")
	algorithm := flags.String("algorithm", "ES256", "signing algorithm; accepts the same values as signet init")
	algorithms := flags.String("algorithms", "", "comma-separated list of algorithms (e.g. ES256,RS256,EdDSA,HS256); creates a key ring for each, and the first ring is the default")
	flags.IntVar(&cfg.RSABits, "rsa-bits", 0, "RSA key size: 2048, 3072 or 4096 (default 3072, or 2048 with -algorithms)")
	flags.BoolVar(&cfg.NoWatch, "no-watch", false, "do not run signet audit watch, which takes CPU time under load")
	flags.StringVar(&cfg.Signet, "signet", "bin/signet", "path to the signet binary")
	if err := flags.Parse(args); err != nil {
		return Config{}, err
	}
	if flags.NArg() > 0 { // possibly a flag that was typed without a dash
		return Config{}, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	isSet := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { isSet[f.Name] = true })
	switch {
	case isSet["algorithm"] && isSet["algorithms"], strings.Contains(*algorithm, ","):
		return Config{}, errors.New("use either -algorithm for one key ring or -algorithms for several")
	case isSet["algorithms"]:
		// Do not apply defaultRSABits here, because a data directory may already hold keys
		// of the size that Signet uses when rsa_bits is not set.
		cfg.Algorithms = strings.Split(*algorithms, ",")
	case usesRSA(*algorithm):
		cfg.Algorithms = []string{*algorithm}
		cfg.RSABits = cmp.Or(cfg.RSABits, defaultRSABits)
	case isSet["algorithm"] && isSet["rsa-bits"]:
		return Config{}, fmt.Errorf("-rsa-bits does not apply to %s", *algorithm)
	default:
		cfg.Algorithms = []string{*algorithm}
	}
	return cfg, nil
}
