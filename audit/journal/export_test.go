package journal

import (
	"io"
	"os"
)

// SetSync replaces fsync.
func (c *Config) SetSync(sync func(*os.File) error) { c.sync = sync }

// Flush writes the emitted events, as Run would.
func (j *Journal) Flush() { j.flush() }

// OpenFile exposes the file writer so that tests can simulate partial writes.
func OpenFile(cfg Config) (io.Writer, error) {
	cfg.setDefaults()
	f, _, err := openFile(cfg)
	return f, err
}
