package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/cli/namespace"
	"github.com/holt-project/holt/internal/terminal"
)

func newNamespaceRestore() *cobra.Command {
	var o namespace.Restore
	var yes bool
	cmd := &cobra.Command{
		Use:   "restore NAMESPACE",
		Short: "Bring back a deleted namespace, go back to a recovery point, or make a copy",
		Long: `Bring back a deleted namespace, go back to a recovery point, or make a copy.

A deleted namespace comes from the trash if it is there, and otherwise from its last complete recovery point. An
existing namespace goes back to its last complete point: its pods stop, its volumes get the data of that time,
and newer objects are deleted, except for PersistentVolumeClaims. A new point saves the present state first.

With --into, the command makes a copy, which starts stopped and shares no storage, host or port with the original.
It takes a new point for that, unless you select one.

With --only-missing, it adds objects such as a deleted Secret or Ingress, and touches neither pods nor data.

The command shows its plan and asks. If it is interrupted, run it again, and it resumes with the same source. A
namespace's admin or editor can go back to its points. Everything else needs a cluster administrator.`,
		Example: `  holt namespace restore shop
  holt namespace restore shop --at 06:00 --dry-run
  holt namespace restore shop --into staging`,
		Args: arguments("NAMESPACE"),
	}
	f := cmd.Flags()
	f.StringVar(&o.Point, "point", "", "`ID` of the recovery point, as shown by holt namespace backups")
	f.Func("at", "use the newest complete point from this `time` or before, such as 06:00, \"2026-03-01 06:00\" or 2d", func(text string) (err error) {
		o.AtText = text
		o.At, err = parseTime(text, time.Now())
		return err
	})
	f.StringVar((*string)(&o.Trashed), "uid", "", "`UID` of the namespace in the trash, if several had the name")
	f.StringVar(&o.Into, "into", "", "make a copy with this `name`")
	f.BoolVar(&o.IntoExisting, "into-existing", false, "replace the content of a namespace that is not the one that was saved")
	f.BoolVar(&o.OnlyMissing, "only-missing", false, "only add the objects that the namespace lacks, except workloads and PersistentVolumeClaims")
	f.BoolVar(&o.ClaimHosts, "claim-hosts", false, "also restore the Ingresses and routes whose hosts another namespace uses now")
	f.BoolVar(&o.DeleteNewerClaims, "delete-newer-claims", false, "delete the PersistentVolumeClaims that were created after the point")
	f.BoolVar(&o.RoleBindings, "role-bindings", false, "also restore the role bindings of users, groups and other namespaces")
	f.BoolVar(&o.CustomResources, "custom-resources", false, "include custom resources in a copy")
	f.BoolVar(&o.EmptyVolumes, "empty-volumes", false, "let pods start on empty volumes where the data cannot be restored")
	f.BoolVar(&o.NoBackup, "no-backup", false, "do not take a recovery point before an existing namespace is changed")
	f.BoolVar(&o.DryRun, "dry-run", false, "show the plan, and change nothing")
	durationFlag(f, &o.Timeout, "timeout", 5*time.Minute, "how long to wait for pods to stop, and for the workloads to become ready")
	yesFlag(cmd, &yes, "do not ask for confirmation")
	cmd.MarkFlagsMutuallyExclusive("point", "at", "uid")
	cmd.MarkFlagsMutuallyExclusive("into", "uid")
	cmd.MarkFlagsMutuallyExclusive("only-missing", "delete-newer-claims")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if o.Into != "" && len(validation.IsDNS1123Label(o.Into)) > 0 {
			return usageError(cmd, fmt.Sprintf("--into %q is not a valid name for a namespace; use lowercase letters, digits and hyphens", o.Into))
		}
		o.Namespace = c.name
		o.Out = cmd.OutOrStdout()
		o.Confirm = func() error { return confirm(cmd, yes, "Type yes to continue: ") }
		o.ConfirmWithoutBackup = func() error {
			if yes || !terminal.Interactive() {
				return errors.New("nothing was changed; to restore without saving the present state, pass --no-backup")
			}
			return askYes(cmd, "To continue although the restore cannot be undone, type yes: ")
		}
		return c.namespaces().Restore(ctx, o)
	})
}
