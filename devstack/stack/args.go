package stack

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

// FromArgs builds a Config from args and the SIGNET_* environment variables. The caller
// must set StartVault.
func FromArgs(args []string, stdout, stderr io.Writer) (Config, error) {
	cfg := Config{
		Dir:        cmp.Or(os.Getenv("SIGNET_DEVSTACK_DIR"), ".devstack"),
		PublicPort: cmp.Or(os.Getenv("SIGNET_PORT"), "8080"),
		OpsPort:    cmp.Or(os.Getenv("SIGNET_OPS_PORT"), "9090"),
		VaultPort:  os.Getenv("SIGNET_VAULT_PORT"),
		RedisPort:  os.Getenv("SIGNET_REDIS_PORT"),
		Out:        stdout,
	}
	flags := flag.NewFlagSet("run", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&cfg.Data, "data", "", "directory for persistent Vault and Redis data (uses the embedded Vault); in memory if empty")
	algorithms := flags.String("algorithms", "ES256", "comma-separated algorithms, one key ring each (e.g. ES256,RS256,EdDSA,HS256); the first is the default")
	flags.IntVar(&cfg.RSABits, "rsa-bits", 0, "RSA key size: 2048 (default), 3072 or 4096")
	flags.StringVar(&cfg.Signet, "signet", "bin/signet", "path to the signet binary")
	if err := flags.Parse(args); err != nil {
		return Config{}, err
	}
	if flags.NArg() > 0 { // possibly a flag missing its dash
		return Config{}, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	cfg.Algorithms = strings.Split(*algorithms, ",")
	return cfg, nil
}
