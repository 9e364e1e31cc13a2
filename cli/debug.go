//go:build linux

package cli

import (
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/debug"
	"github.com/holt-project/holt/cli/machine"
)

func newDebug() *cobra.Command {
	var o debug.Options
	var folders machine.Folders
	cmd := &cobra.Command{
		Use:   "debug [FILE]",
		Short: "Write a bundle about this machine and its cluster, without secrets",
		Long: `Write a bundle about this machine and its cluster, without secrets.

FILE is a new tar.gz file, by default holt-debug-TIME.tar.gz. It has names, addresses, images, states and numbers.
Of messages it has only Holt's own phrases. It is written also while the cluster is down.

To debug a pod, use kubectl debug.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			file := "holt-debug-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			if len(args) > 0 {
				file = args[0]
			}
			if o.Machine, err = machine.Find(roleSettings, folders); err != nil {
				return err
			}
			o.Version = version
			missing, err := debug.Save(cmd.Context(), file, o)
			if err != nil {
				return err
			}
			for _, part := range missing {
				fmt.Fprintln(cmd.ErrOrStderr(), "missing:", part)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), file)
			return err
		},
	}
	cmd.Flags().StringVar(&o.Kubeconfig, "kubeconfig", os.Getenv("KUBECONFIG"), "kubeconfig of an administrator, instead of the credentials of this machine")
	cmd.Flags().StringArrayVar(&o.Logs, "log", nil, "file with the output of a server or an agent, besides the journal")
	folderFlags(cmd, &folders)
	return cmd
}
