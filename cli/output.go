package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/terminal"
)

// outputFlag is the -o flag of a command that reports something.
type outputFlag struct{ format string }

// add adds the flag, and sets the command's PreRunE to reject an unknown format.
func (o *outputFlag) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&o.format, "output", "o", "", "output format: json (default: text)")
	completeFlag(cmd, "output", oneOf("json"))
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if o.format != "" && !o.isJSON() {
			return fmt.Errorf("unsupported output format %q; use json", o.format)
		}
		return nil
	}
}

func (o *outputFlag) isJSON() bool { return o.format == "json" }

// rawOutput returns the standard output without the filter that execute installs. It is for data that another program
// will read, such as an archive or a kubeconfig.
func rawOutput(cmd *cobra.Command) io.Writer { return terminal.Unfiltered(cmd.OutOrStdout()) }

// printJSON prints the value as indented JSON.
func printJSON(cmd *cobra.Command, value any) error {
	return terminal.WriteJSON(cmd.OutOrStdout(), value, "  ")
}

// printJSONLine prints the value as JSON on a single line.
func printJSONLine(cmd *cobra.Command, value any) error {
	return terminal.WriteJSON(cmd.OutOrStdout(), value, "")
}
