package stack

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
)

// FromArgs returns the Config for a command line and the environment variables SIGNET_*. The caller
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
	flags.StringVar(&cfg.Data, "data", "", "directory to keep Vault's and Redis's state in, with the embedded Vault; empty keeps it in memory")
	algorithms := flags.String("algorithms", "ES256", "a key ring for each, such as ES256,RS256,EdDSA,HS256; the first one's is the default")
	flags.IntVar(&cfg.RSABits, "rsa-bits", 0, "size of the RSA keys: 2048 (default), 3072 or 4096")
	flags.StringVar(&cfg.Signet, "signet", "bin/signet", "the signet binary")
	if err := flags.Parse(args); err != nil {
		return Config{}, err
	}
	if flags.NArg() > 0 { // perhaps a flag without its dash, which must not be ignored
		return Config{}, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	cfg.Algorithms = strings.Split(*algorithms, ",")
	return cfg, nil
}
