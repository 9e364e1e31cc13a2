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
	var dirs machine.Directories
	cmd := &cobra.Command{
		Use:   "debug [FILE]",
		Short: "Collect a support bundle about this machine and its cluster, without secrets",
		Long: `Collect a support bundle about this machine and its cluster, without secrets.

The bundle is written to a new tar.gz file, which is holt-debug-TIME.tar.gz unless you give FILE. It contains
names, addresses, images, states and numbers. From messages, it keeps only the phrases that Holt itself wrote.
The command also works while the cluster is down.

To debug a pod, use kubectl debug instead.`,
		Example: `  sudo holt debug
  sudo holt debug bundle.tar.gz --log server.log`,
		Args: arguments("[FILE]"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			file := "holt-debug-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			if len(args) > 0 {
				file = args[0]
			}
			if o.Machine, err = machine.Find(roleSettings, dirs); err != nil {
				return err
			}
			o.Version = version
			missing, err := debug.Save(cmd.Context(), file, o)
			if err != nil {
				return err
			}
			// Parts that could not be collected do not fail the command, and neither does a failed write to stderr.
			for _, part := range missing {
				fmt.Fprintln(cmd.ErrOrStderr(), "missing:", part)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), file)
			return err
		},
	}
	cmd.Flags().StringVar(&o.Kubeconfig, "kubeconfig", os.Getenv("KUBECONFIG"),
		"an administrator's kubeconfig file, to use instead of this machine's credentials")
	contextFlag(cmd, cmd.Flags(), &o.Context)
	cmd.Flags().StringArrayVar(&o.Logs, "log", nil, "log file of a server or an agent to include, in addition to the journal")
	dirFlags(cmd, &dirs)
	return cmd
}
