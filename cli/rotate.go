package cli

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/rotate"
	"github.com/holt-project/holt/internal/holtapi/rotateapi"
)

func newRotate() *cobra.Command {
	var o rotate.Options
	var yes bool
	cmd := &cobra.Command{
		Use:   "rotate [all | ca | gossip | token]...",
		Short: "Replace the cluster's CA, gossip key and token key",
		Long: `Replace the cluster's CA, its gossip key, and the key that signs the tokens of service accounts.

The cluster goes on working. All machines learn the new keys, then use them, and drop the old keys when you confirm it.
The command says what it waits for. You may interrupt it: holt rotate without an argument goes on.
For the keys that encrypt the servers' disks, use holt keys rotate.`,
		ValidArgs: append([]string{"all"}, rotateapi.Keys...),
		Args:      cobra.OnlyValidArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.Keys = slices.Compact(slices.Sorted(slices.Values(args)))
			if slices.Contains(args, "all") {
				o.Keys = rotateapi.Keys
			}
			first := append(filepath.SplitList(o.Kubeconfig), "")[0]
			o.NewKubeconfig, o.UserAgent, o.Out = cmp.Or(o.NewKubeconfig, first+".new"), "holt/"+version, cmd.OutOrStdout()
			o.Confirm = func() bool { return yes || askYes(cmd, "Type yes to drop the old keys: ") == nil }
			return rotate.Run(cmd.Context(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Kubeconfig, "kubeconfig", defaultKubeconfig(), "kubeconfig of an administrator")
	f.StringVar(&o.NewKubeconfig, "new-kubeconfig", "", "file for your kubeconfig of the new CA (default: --kubeconfig with the suffix .new)")
	f.BoolVar(&yes, "yes", false, "drop the old keys without asking")
	f.BoolVar(&o.Force, "force", false, "wait only 10 s for pods and for nodes that do not answer; such a node may need a new join token")
	f.DurationVar(&o.TokenGrace, "token-grace", 70*time.Second, "time for programs to read their new token; client-go reads it every minute")
	return cmd
}
