package clients

import (
	"signet/internal/finding"
	"signet/internal/strictyaml"
)

// A Cache lets the steps of a command share the work of parsing and validating each text. It must
// serve only one signet.yaml, and does not notice changes to key and CA files. A nil Cache holds
// nothing. A Cache is not safe for concurrent use.
type Cache struct {
	trees strictyaml.Cache
	files map[cacheKey]parsedFile
}

type cacheKey struct {
	path, text string
	// Validation also depends on these.
	hasServiceConfig, skipHostFiles bool
}

type parsedFile struct {
	contents   *fileContents
	violations []finding.Finding
}

// NewCache returns an empty Cache.
func NewCache() *Cache { return &Cache{trees: strictyaml.Cache{}, files: map[cacheKey]parsedFile{}} }

// YAML returns the cache of syntax trees.
func (c *Cache) YAML() strictyaml.Cache {
	if c == nil {
		return nil
	}
	return c.trees
}

// parseOnce is like [parse], but takes the result from cfg.Cache if it can.
func parseOnce(path string, data []byte, cfg Config, cas caReader, previous map[string]*fileEntry) (*fileContents, []finding.Finding) {
	if cfg.Cache == nil {
		return parse(path, data, cfg, cas, previous)
	}

	key := cacheKey{path, string(data), cfg.Defaults.MaxTTLs != nil, cfg.SkipHostFiles}
	f, ok := cfg.Cache.files[key]
	if !ok {
		f.contents, f.violations = parse(path, data, cfg, cas, previous)
		cfg.Cache.files[key] = f
	}
	return f.contents, f.violations
}
