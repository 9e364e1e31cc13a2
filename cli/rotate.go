package cli

import (
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/rotate"
	"github.com/holt-project/holt/internal/holtapi"
)

func newRotate() *cobra.Command {
	var o rotate.Options
	var yes bool
	cmd := &cobra.Command{
		Use:   "rotate [all | ca | gossip | token]...",
		Short: "Replace the cluster's CA, gossip key and service account token key",
		Long: `Replace the cluster's CA, gossip key and service account token key.

The cluster keeps working during a rotation. All machines first learn the new keys, then start using them, and
finally drop the old keys once you confirm. The command shows what it is waiting for. If you interrupt it, run
holt rotate without arguments to continue.

To replace the keys that encrypt the servers' disks, use holt keys rotate.`,
		Example: `  holt rotate all

  # Continue an interrupted rotation.
  holt rotate`,
		ValidArgs: append([]string{"all"}, holtapi.RotatableKeys...),
		Args: func(cmd *cobra.Command, args []string) error {
			if err := cobra.OnlyValidArgs(cmd, args); err != nil {
				return usageError(cmd, err.Error())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Keys = slices.Compact(slices.Sorted(slices.Values(args)))
			if slices.Contains(args, "all") {
				o.Keys = holtapi.RotatableKeys
			}
			if o.NewKubeconfig == "" {
				firstFile := ""
				if files := filepath.SplitList(o.Kubeconfig); len(files) > 0 {
					firstFile = files[0]
				}
				o.NewKubeconfig = firstFile + ".new"
			}
			o.UserAgent = "holt/" + version
			o.Out = cmd.OutOrStdout()
			// Any error from askYes, such as a missing terminal, counts as a no.
			o.Confirm = func() bool { return yes || askYes(cmd, "Type yes to drop the old keys: ") == nil }
			return rotate.Run(cmd.Context(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Kubeconfig, "kubeconfig", defaultKubeconfig(), adminKubeconfigUsage)
	contextFlag(cmd, f, &o.Context)
	f.StringVar(&o.NewKubeconfig, "new-kubeconfig", "",
		"where to write your new kubeconfig, which uses the new CA (default: the path of --kubeconfig plus .new)")
	yesFlag(cmd, &yes, "drop the old keys without asking for confirmation")
	f.BoolVar(&o.Force, "force", false,
		"wait only 10 seconds for pods and unresponsive nodes; a node that misses the rotation may need a new join token")
	durationFlag(f, &o.TokenGrace, "token-grace", 70*time.Second,
		"how long to wait for pods to read their new service account token; client-go rereads it once a minute")
	return cmd
}
