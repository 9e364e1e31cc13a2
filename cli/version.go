package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// release is the version of this source tree. Between two releases, it is the next version with the suffix -dev.
const release = "v0.5.0-dev"

// version is what the binary reports. In a checkout, the Makefile adds the commit to a name that ends with -dev.
var version = release

// versionInfo is the JSON of holt version.
type versionInfo struct {
	Version string `json:"version"`
}

func newVersion() *cobra.Command {
	var output outputFlag
	cmd := &cobra.Command{
		Use:     "version",
		Short:   "Print the version of holt",
		Example: "  holt version\n  holt version -o json",
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output.isJSON() {
				return printJSON(cmd, versionInfo{Version: version})
			}
			return printVersion(cmd)
		},
	}
	output.add(cmd)
	return cmd
}

func printVersion(cmd *cobra.Command) error {
	_, err := fmt.Fprintln(cmd.OutOrStdout(), "holt", version)
	return err
}
