package cli

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/holtapi"
)

func newAlertsSilence() *cobra.Command {
	var flags alertsFlags
	var request holtapi.SetSilence
	cmd := &cobra.Command{
		Use:   "silence DURATION",
		Short: "Send no alerts for a while, such as during maintenance",
		Long: `Send no alerts for a while, such as during maintenance.

Problems that still exist when the silence ends are sent then. The heartbeat continues.`,
		Example: `  holt alerts silence 2h
  holt alerts silence 3d -n staging`,
		Args:              arguments("DURATION"),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkNamespacesFlag(cmd, request.Namespaces); err != nil {
				return err
			}
			duration, err := parseDuration(args[0])
			if err != nil {
				return fmt.Errorf("invalid DURATION %q: %w", args[0], err)
			}
			request.Seconds = int64(duration.Seconds())
			if err := flags.changeSilences(cmd, holtapi.PathAlertsSilence, request); err != nil {
				return err
			}
			flags.warnOfMissingNamespaces(cmd, request.Namespaces)
			return nil
		},
	}
	namespacesFlag(cmd, &request.Namespaces, "silence only the problems of these namespaces (default: all alerts)")
	flags.add(cmd)
	return cmd
}

func newAlertsUnsilence() *cobra.Command {
	var flags alertsFlags
	var request holtapi.Unsilence
	cmd := &cobra.Command{
		Use:   "unsilence",
		Short: "End silences early",
		Example: `  holt alerts unsilence
  holt alerts unsilence -n staging`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkNamespacesFlag(cmd, request.Namespaces); err != nil {
				return err
			}
			return flags.changeSilences(cmd, holtapi.PathAlertsUnsilence, request)
		},
	}
	namespacesFlag(cmd, &request.Namespaces, "end only the silences of these namespaces (default: all silences)")
	flags.add(cmd)
	return cmd
}

// changeSilences sends the request, and prints the silences that remain.
func (f *alertsFlags) changeSilences(cmd *cobra.Command, path string, request any) error {
	var settings holtapi.AlertSettings
	return f.call(cmd, path, request, &settings, func(w io.Writer) error {
		_, err := fmt.Fprint(w, cmp.Or(describeSilences(settings.Silences), "No alerts are silenced.\n"))
		return err
	})
}
