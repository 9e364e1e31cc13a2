package cli

import (
	"fmt"
	"io"
	"os"
	"runtime"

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
// will read, such as a completion script.
func rawOutput(cmd *cobra.Command) io.Writer { return terminal.Unfiltered(cmd.OutOrStdout()) }

// protectOutput gives the standard output mode 0600 if the shell has redirected it to a file. A command that prints a key, a
// token or a user's data calls it before it creates or prints that secret.
func protectOutput(cmd *cobra.Command) error {
	file, isFile := rawOutput(cmd).(*os.File)
	if !isFile || runtime.GOOS == "windows" { // on Windows, a file inherits the permissions of its directory
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	isPrivate := info.Mode().Perm()&0o077 == 0
	if !info.Mode().IsRegular() || isPrivate {
		return nil
	}
	if err := file.Chmod(0o600); err != nil {
		return fmt.Errorf("the output is secret, but other users could read the file that it is redirected to: %w; "+
			"redirect it to a new file, or pipe it through cat if the file system has no permissions", err)
	}
	return nil
}

// printJSON prints the value as indented JSON.
func printJSON(cmd *cobra.Command, value any) error {
	return terminal.WriteJSON(cmd.OutOrStdout(), value, "  ")
}

// printJSONLine prints the value as JSON on a single line.
func printJSONLine(cmd *cobra.Command, value any) error {
	return terminal.WriteJSON(cmd.OutOrStdout(), value, "")
}
