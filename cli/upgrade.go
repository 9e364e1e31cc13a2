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
	var cluster clusterFlags
	var files []string
	cmd := &cobra.Command{
		Use:   "upgrade --to FILE",
		Short: "Upgrade or roll back all servers and nodes to another holt binary",
		Long: `Upgrade or roll back all servers and nodes to another holt binary.

First, every machine receives and verifies the binary. Then the followers restart one at a time, followed by
the leader and finally the nodes. Containers keep running. If a machine does not come back up, it rolls back
to its old binary by itself and the upgrade stops. Run the command again to resume.

If a server has minisign public keys in /etc/holt/upgrade.pub, the binary must have a signature in
FILE.minisig.`,
		Example: `  holt upgrade --to ./holt --dry-run
  holt upgrade --to ./holt --parallel 3`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			switch {
			case len(files) == 0:
				return usageError(cmd, "missing flag --to FILE; pass the path of the new holt binary")
			case o.Parallel < 1:
				return errors.New("--parallel must be at least 1")
			case o.Timeout < upgrade.MinTimeout || o.Timeout > upgrade.MaxTimeout:
				return fmt.Errorf("--timeout must be between %s and %s", upgrade.MinTimeout, upgrade.MaxTimeout)
			}
			if o.Binaries, err = rollout.ReadBinaries(files); err != nil {
				return err
			}
			c, _, err := cluster.connectAll(cmd.Context())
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
	cluster.addForAdmin(cmd)
	f.StringArrayVar(&files, "to", nil, "`file` with the new binary; repeat the flag for each architecture")
	f.IntVar(&o.Parallel, "parallel", 1, "number of nodes to restart at the same time; servers always restart one at a time")
	durationFlag(f, &o.Timeout, "timeout", time.Minute,
		"how long to wait for the new binary to become ready before rolling the machine back")
	f.StringSliceVar(&o.SkipNodes, "skip-node", nil, "nodes to leave out of the upgrade")
	f.BoolVar(&o.DryRun, "dry-run", false, "send and verify the binary without restarting anything")
	completeFlag(cmd, "skip-node", nodeNames)
	addUpgradeSteps(cmd)
	return cmd
}
