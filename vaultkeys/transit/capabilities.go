package transit

import (
	"context"
	"maps"
	"slices"
)

// pathsPerRequest limits the number of paths in one capabilities request. Vault recomputes
// the token's permissions for each path, and that computation gets slower as rings are
// added. With 50 rings, a single request for all 2,000 paths times out.
const pathsPerRequest = 32

// Capabilities returns the capabilities of conn's token on each path
// (https://developer.hashicorp.com/vault/api-docs/system/capabilities-self).
func Capabilities(ctx context.Context, conn ReadWriter, paths []string) (map[string][]string, error) {
	byPath := map[string][]string{}
	for chunk := range slices.Chunk(paths, pathsPerRequest) {
		var resp map[string][]string
		if _, err := conn.Write(ctx, "sys/capabilities-self", map[string][]string{"paths": chunk}, &resp); err != nil {
			return nil, err
		}
		maps.Copy(byPath, resp)
	}
	return byPath, nil
}

// DeniedWrites returns the paths that conn's token may not update.
func DeniedWrites(ctx context.Context, conn ReadWriter, paths []string) ([]string, error) {
	capabilities, err := Capabilities(ctx, conn, paths)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return slices.Contains(capabilities[path], "update") || slices.Contains(capabilities[path], "root")
	}), nil
}
