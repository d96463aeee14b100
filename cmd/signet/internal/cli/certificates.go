package cli

import (
	"github.com/spf13/cobra"

	"signet/internal/tlsutil"
)

// WarnAboutCertificates prints the [tlsutil.Bundle.Warnings] of the given certificate files.
// It ignores empty paths and unusable files, which fail when they are loaded.
func WarnAboutCertificates(cmd *cobra.Command, paths ...string) {
	for _, path := range paths {
		if bundle, err := tlsutil.ReadBundle(path); err == nil {
			for _, warning := range bundle.Warnings {
				Warnf(cmd, "%s", warning)
			}
		}
	}
}
