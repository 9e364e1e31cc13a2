//go:build linux

package cli

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/check"
	"github.com/holt-project/holt/cli/machine"
)

func newCheck() *cobra.Command {
	var output string
	var roles []string
	var folders machine.Folders
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check this machine, before or after the install",
		Long: `Check this machine, before or after the install.

Each problem has its remedy. The command changes nothing and sends no packet. It fails only for what would stop Holt.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("-o %s is not known; use -o json, or leave it out for text", output)
			}
			for _, role := range roles {
				if role != machine.Server && role != machine.Agent {
					return fmt.Errorf("--role %q: it is server, agent, or both with a comma", role)
				}
			}
			m, err := machine.Find(roleSettings, folders)
			if err != nil {
				return err
			}
			report := check.Run(m, roles)
			if output == "json" {
				enc := json.NewEncoder(cmd.OutOrStdout())
				enc.SetIndent("", "  ")
				err = enc.Encode(report)
			} else {
				report.Print(cmd.OutOrStdout())
			}
			if report.Failures > 0 {
				return errors.New("this machine cannot run Holt yet: apply the remedy of each failure")
			}
			return err
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "json, or text if left out")
	cmd.Flags().StringSliceVar(&roles, "role", nil, "server, agent, or both with a comma (default: what is installed, or both)")
	folderFlags(cmd, &folders)
	return cmd
}
