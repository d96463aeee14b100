package clients

import (
	"crypto/sha256"
	"crypto/x509"
	"maps"
	"slices"

	"signet/internal/regularfile"
	"signet/internal/tlsutil"
)

// A caBundle is the parsed contents of a certificate rule's ca_cert file. If err is not nil,
// pool is nil and the bundle trusts nothing.
type caBundle struct {
	pool *x509.CertPool
	err  error
}

// A caReader reads each CA file at most once. Thousands of clients may share a file, and
// the steps of one poll must all see the same contents.
type caReader map[string]*caFile

type caFile struct {
	data   []byte
	err    error
	sum    [sha256.Size]byte // hash of data, or of err
	bundle *caBundle         // nil until the file is parsed
}

func (r caReader) read(path string) *caFile {
	if r[path] == nil {
		data, err := regularfile.Read(path, tlsutil.MaxFileSize)
		r[path] = &caFile{data: data, err: err, sum: sumOfRead(data, err)}
	}
	return r[path]
}

// bundle returns the CAs in a file. A truncated certificate invalidates the whole file,
// because the file may be half written. Its clients are then told to retry, instead of
// being told that their certificates are not trusted.
func (r caReader) bundle(path string) caBundle {
	f := r.read(path)
	if f.err != nil {
		return caBundle{err: f.err}
	}
	if f.bundle == nil {
		switch parsed, err := tlsutil.ParseBundle(path, f.data); {
		case err != nil:
			f.bundle = &caBundle{err: err}
		case parsed.Damage != nil:
			f.bundle = &caBundle{err: parsed.Damage}
		default:
			f.bundle = &caBundle{pool: parsed.Pool()}
		}
	}
	return *f.bundle
}

// loadCAs sets f.caFiles and updates their bundles. It includes the CAs of the active
// entries, because the next merge may keep those entries.
func (r *Registry) loadCAs(f *file, cas caReader) {
	paths := map[string]bool{}
	for _, entries := range []map[string]*fileEntry{f.contents.clients, f.validClients} {
		for _, entry := range entries {
			for _, rule := range entry.client.Certificates {
				paths[rule.CACert] = true
			}
		}
	}
	delete(paths, "")
	f.caFiles = slices.Sorted(maps.Keys(paths))
	for _, path := range f.caFiles {
		r.bundles[path] = cas.bundle(path)
	}
}

// currentBundles forgets the bundles that no file refers to, and returns a copy of the rest.
func (r *Registry) currentBundles() map[string]caBundle {
	bundles := map[string]caBundle{}
	for _, f := range r.files {
		for _, path := range f.caFiles {
			bundles[path] = r.bundles[path]
		}
	}
	r.bundles = bundles
	return maps.Clone(bundles)
}

// CAFiles returns the sorted paths of the CA bundles that the active clients and issuers
// use, whether to verify client certificates or to fetch keys.
func (r *Registry) CAFiles() []string {
	current := r.current.Load()
	paths := map[string]bool{}
	for _, c := range current.clients {
		paths[c.Keys.CACert] = true
		for _, rule := range c.Certificates {
			paths[rule.CACert] = true
		}
	}
	for _, issuers := range current.issuers {
		for _, issuer := range issuers {
			paths[issuer.Keys.CACert] = true
		}
	}
	delete(paths, "")
	return slices.Sorted(maps.Keys(paths))
}
