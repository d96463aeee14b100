package tlsutil

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"signet/internal/waiting"
)

// certificateAge is how long a server uses a certificate before its files are read again. So a renewed
// certificate needs no restart, and few handshakes have to read files.
const certificateAge = 10 * time.Second

// ServerConfig returns the TLS of a server whose certificate and private key are in these PEM files. The server reads
// them again when they change. If the new files do not belong together, as in the middle of a renewal, the old pair
// stays.
func ServerConfig(certFile, keyFile string, logger *slog.Logger) (*tls.Config, error) {
	c, err := newCertificate(certFile, keyFile, logger)
	if err != nil {
		return nil, err
	}
	return &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: c.get}, nil
}

// certificate is the certificate of a server.
type certificate struct {
	certFile, keyFile string
	logger            *slog.Logger
	current           atomic.Pointer[tls.Certificate]
	due               atomic.Int64 // when the files are to be read again, in Unix nanoseconds
	outage            waiting.Outage
}

func newCertificate(certFile, keyFile string, logger *slog.Logger) (*certificate, error) {
	c := &certificate{certFile: certFile, keyFile: keyFile, logger: logger, outage: waiting.Outage{
		FailureMessage:  "the certificate's files cannot be used, the last good pair stays",
		RecoveryMessage: "the certificate's files can be used again",
		Severe:          true,
	}}
	c.due.Store(time.Now().Add(certificateAge).UnixNano())
	return c, c.load()
}

// load reads the files. If they are a valid pair, handshakes use it from then on.
func (c *certificate) load() error {
	pair, err := LoadPair(c.certFile, c.keyFile)
	if err != nil {
		return err
	}
	before := c.current.Swap(&pair) // nil at the first load
	isNew := before == nil || !before.Leaf.Equal(pair.Leaf)
	if isNew {
		c.logger.Info("certificate loaded", "file", c.certFile, "until", pair.Leaf.NotAfter)
	}
	return nil
}

// get returns the current certificate. It is called at each handshake, as
// tls.Config.GetCertificate. If the files are due to be read again, one handshake reads them. Other
// handshakes do not wait for that, and get the current certificate.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	now := time.Now()
	due := c.due.Load()
	left := time.Duration(due - now.UnixNano())
	wasSetBack := left > certificateAge // the clock
	if left > 0 && !wasSetBack {
		return c.current.Load(), nil
	}
	next := now.Add(certificateAge).UnixNano()
	if c.due.CompareAndSwap(due, next) { // false = another handshake reads the files
		err := c.load()
		c.outage.LogCause(c.logger, err, fmt.Sprint(err)) // an error with another text is logged again
	}
	return c.current.Load(), nil
}
