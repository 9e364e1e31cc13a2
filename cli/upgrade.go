package cli

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/rollout"
	"github.com/holt-project/holt/internal/upgrade"
)

func newUpgrade() *cobra.Command {
	var o rollout.Options
	var kubeconfig string
	var files []string
	cmd := &cobra.Command{
		Use:   "upgrade --to FILE",
		Short: "Upgrade or roll back all servers and nodes to another holt binary",
		Long: `Upgrade or roll back all servers and nodes to another holt binary.

Every machine gets and checks the binary first. Then the followers restart in turn, then the leader, then the nodes.
Containers keep running. A machine that does not come up rolls back to its old binary by itself, and the upgrade
stops. Run the command again to resume.

If a server has public keys of minisign in /etc/holt/upgrade.pub, the binary needs its signature in FILE.minisig.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case len(files) == 0:
				return errors.New("name the new holt binary with --to FILE")
			case o.Parallel < 1:
				return errors.New("--parallel must be at least 1")
			case o.Timeout < upgrade.MinTimeout || o.Timeout > upgrade.MaxTimeout:
				return fmt.Errorf("--timeout must be between %s and %s", upgrade.MinTimeout, upgrade.MaxTimeout)
			}
			if o.Binaries, err = rollout.ReadBinaries(files); err != nil {
				return err
			}
			c, _, err := connectAll(cmd.Context(), kubeconfig)
			if err != nil {
				return err
			}
			defer c.Close()
			if err := c.RequireLeader(cmd.Context()); err != nil {
				return err
			}
			return rollout.Run(cmd.Context(), c, o, cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	f.StringArrayVar(&files, "to", nil, "`file` of the new binary; once for each architecture")
	f.IntVar(&o.Parallel, "parallel", 1, "how many nodes restart at once; servers always restart in turn")
	f.DurationVar(&o.Timeout, "timeout", time.Minute, "time for the new binary to become ready, after which its machine rolls back")
	f.StringSliceVar(&o.SkipNodes, "skip-node", nil, "nodes to leave out")
	f.BoolVar(&o.DryRun, "dry-run", false, "send and check the binary, and restart nothing")
	addUpgradeSteps(cmd)
	return cmd
}
