package cli

import (
	"fmt"

	"github.com/spf13/cobra"
)

// release names this source. Between two releases it is the name of the next one with the suffix -dev.
const release = "v0.4.0-dev"

// version is what the binary reports. In a checkout, the Makefile adds the commit to a name that ends with -dev.
var version = release

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "holt", version)
			return err
		},
	}
}
