// Package discover stubs github.com/hashicorp/go-discover, which Vault's integrated storage
// uses for auto_join, so that the devstack builds without 14 cloud SDKs.
package discover

import (
	"errors"
	"log"
)

var errUnsupported = errors.New("auto_join is not supported by the devstack's Vault")

type (
	Provider interface{}
	Option   struct{}
	Discover struct{}
	Config   map[string]string
)

var Providers map[string]Provider

// New must succeed, because Vault's integrated storage calls it even if auto_join is not
// configured.
func New(...Option) (*Discover, error)         { return &Discover{}, nil }
func WithProviders(map[string]Provider) Option { return Option{} }

// Addrs and Parse always fail. Vault calls them only for auto_join.

func (*Discover) Addrs(string, *log.Logger) ([]string, error) { return nil, errUnsupported }
func Parse(string) (Config, error)                            { return nil, errUnsupported }
func (Config) String() string                                 { return "" }
