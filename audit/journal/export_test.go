package journal

import "io"

// OpenFile exposes the file writer so that tests can simulate partial writes.
func OpenFile(cfg Config) (io.Writer, error) {
	cfg.setDefaults()
	f, _, err := openFile(cfg)
	return f, err
}
