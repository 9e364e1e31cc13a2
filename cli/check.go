//go:build linux

package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/check"
	"github.com/holt-project/holt/cli/machine"
)

func newCheck() *cobra.Command {
	var output outputFlag
	var roles []string
	var dirs machine.Directories
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check whether this machine can run Holt, before or after installing it",
		Long: `Check whether this machine can run Holt, before or after installing it.

Each problem comes with a suggested fix. The command changes nothing and sends no network traffic, and it
fails only for problems that would keep Holt from running.`,
		Example: `  sudo holt check
  sudo holt check --role agent -o json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			for _, role := range roles {
				if role != machine.Server && role != machine.Agent {
					return fmt.Errorf("invalid --role %q; use \"server\", \"agent\" or \"server,agent\"", role)
				}
			}
			m, err := machine.Find(roleSettings, dirs)
			if err != nil {
				return err
			}
			// What it cannot read is either skipped or reported as a finding.
			report := check.Run(m, roles)
			if output.isJSON() {
				err = printJSON(cmd, report)
			} else {
				// Print ignores write errors. The exit code still reports the result.
				report.Print(cmd.OutOrStdout())
			}
			// Failed checks take precedence over an error from printing. The command fails either way.
			if report.Failures > 0 {
				return errors.New("this machine cannot run Holt yet; apply the suggested fix for each failure")
			}
			return err
		},
	}
	output.add(cmd)
	cmd.Flags().StringSliceVar(&roles, "role", nil,
		"roles to check for: \"server\", \"agent\" or \"server,agent\" (default: the installed roles, or both)")
	completeFlag(cmd, "role", oneOf(machine.Server, machine.Agent))
	dirFlags(cmd, &dirs)
	return cmd
}
