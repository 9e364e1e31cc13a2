//go:build linux

package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/recovery"
)

// backupChoiceFlags select backups in a location, for a restore or a drill.
type backupChoiceFlags struct{ at, cluster string }

func (b *backupChoiceFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&b.at, "restore-at", "", "restore the newest backups that are not later than this `time`, such as \"2026-03-01 15:04\" or 3h (default: now)")
	f.StringVar(&b.cluster, "restore-cluster", "", "`ID` of the cluster to restore, if the keys open several in the location")
}

// parse returns the choice without its keys.
func (b *backupChoiceFlags) parse(bar *progress.Bar) (choice recovery.BackupChoice, err error) {
	choice = recovery.BackupChoice{Cluster: b.cluster, Progress: bar.Show}
	if b.at == "" {
		return choice, nil
	}
	choice.At, err = parseTime(b.at, time.Now())
	if err != nil {
		return choice, fmt.Errorf("invalid --restore-at %q; %w", b.at, err)
	}
	return choice, nil
}

// locationRestoreFlags restore a cluster that has lost every machine, for holt server and holt install.
type locationRestoreFlags struct {
	keysFile         string
	choice           backupChoiceFlags
	ignoredListeners []string
	ignoreUnreadable bool
}

func (r *locationRestoreFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVar(&r.keysFile, "restore", "",
		"after the loss of every machine, restore the cluster from --backup-to with the keys in this `file` from holt keys export")
	r.choice.add(cmd)
	f.StringSliceVar(&r.ignoredListeners, "ignore-listener", nil,
		"with --restore, the `IP:PORT` of an old server at which a program that is not one of the cluster's servers is listening")
	f.BoolVar(&r.ignoreUnreadable, "ignore-unreadable-volumes", false,
		"with --restore, continue even if the keys do not open the backups of some volumes, or a recovery point cannot be read")
}

// check rejects flags that would otherwise create a new, empty cluster although the user has asked for a restore.
func (r *locationRestoreFlags) check(cmd *cobra.Command) error {
	if r.keysFile != "" {
		return nil
	}
	if cmd.Flags().Changed("restore") {
		return errors.New("--restore is empty; pass the file that holt keys export has printed")
	}
	for _, name := range []string{"restore-at", "restore-cluster", "ignore-listener", "ignore-unreadable-volumes"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s needs --restore KEYS-FILE", name)
		}
	}
	return nil
}

// run restores the server's data directory and prints a summary, if the flags ask for that.
func (r *locationRestoreFlags) run(cmd *cobra.Command, c server.Config) error {
	if err := r.check(cmd); err != nil || r.keysFile == "" {
		return err
	}
	bar := progress.New(cmd.ErrOrStderr())
	defer bar.End()
	choice, err := r.choice.parse(bar)
	if err != nil {
		return err
	}
	target := c.RestoreTarget()
	target.IgnoredListeners = r.ignoredListeners
	// The file may be gone if the directory is restored already, so only readKeys reports that.
	export, exportErr := readExport("--restore", r.keysFile)
	target.Export = export
	if err := checkKeepsRecoveryKey(target, r.keysFile); err != nil {
		return err
	}
	readKeys := func() (encryption.Ring, error) {
		if exportErr != nil {
			return encryption.Ring{}, exportErr
		}
		return backup.OpenKeys(cmd.Context(), target.S3, target.BackupTo, export)
	}
	request := recovery.LocationRestore{BackupChoice: choice, ReadKeys: readKeys, IgnoreUnreadable: r.ignoreUnreadable}
	restored, err := recovery.RestoreLocation(cmd.Context(), target, request)
	if err != nil {
		return err
	}
	bar.End()
	return printRestoredLocation(cmd.OutOrStdout(), restored)
}

func printRestoredLocation(out io.Writer, restored recovery.RestoredLocation) error {
	created := restored.Created.Local().Format(time.RFC3339)
	if restored.Repeated {
		_, err := fmt.Fprintf(out, "The cluster has already been restored from the backup taken at %s, so --restore has no effect.\n", created)
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, warning := range restored.Warnings {
		fmt.Fprintln(w, "Warning:", warning)
	}
	fmt.Fprintf(w, "Restored the cluster's state from the backup taken at %s (%s).\n", created, restored.Address)
	printRecoveredNamespaces(w, restored)

	outcomes := map[totalloss.Outcome]bool{}
	if len(restored.Claims) > 0 {
		fmt.Fprintln(w, "\nNAMESPACE\tPVC\tBACKUP")
	}
	for _, claim := range restored.Claims {
		outcomes[claim.Outcome] = true
		fmt.Fprintf(w, "%s\t%s\t%s\n", claim.Namespace, claim.Name, describeClaimBackup(claim))
	}
	if len(restored.Others) > 0 {
		fmt.Fprintln(w, "\nThese PVCs have backups, but were created after their namespace was last saved, or deleted before. To restore one,\n"+
			"create its namespace if that is missing, and run:")
	}
	for _, claim := range restored.Others {
		command := fmt.Sprintf("holt volume restore %s -n %s --backup %s", claim.Name, claim.Namespace, claim.Backup)
		isNamesake := func(other recovery.RestoredClaim) bool {
			return other.Namespace == claim.Namespace && other.Name == claim.Name
		}
		if at := slices.IndexFunc(restored.Claims, isNamesake); at >= 0 {
			command += targetBeside(claim, restored.Claims[at])
		}
		fmt.Fprintf(w, "  %s\t# %s\n", command, describeClaimBackup(claim))
	}

	steps := slices.Concat(stepsAfterRestore(outcomes, restored.Nodes), stepsForDumps(restored.Claims))
	fmt.Fprintf(w, "\nNext:\n  %s\n", strings.Join(steps, "\n  "))
	fmt.Fprintln(w, "Do not start the old servers with their old data, because they would form a second cluster.")
	return w.Flush()
}

// targetBeside returns the flag for a restore whose claim has the same name as one of the restored state.
func targetBeside(claim, namesake recovery.RestoredClaim) string {
	lacksData := namesake.Outcome == totalloss.Lost || namesake.Outcome == totalloss.Unprovisioned
	if lacksData && !claim.OtherNamespace {
		return " --in-place"
	}
	return " --to NEW-PVC"
}

func describeClaimBackup(claim recovery.RestoredClaim) string {
	switch claim.Outcome {
	case totalloss.Lost:
		return "none, so its data is lost"
	case totalloss.Unprovisioned:
		return "none, and it had no volume yet"
	case totalloss.External:
		return "none, because Holt does not back up this kind of volume"
	}
	text := claim.Taken.Local().Format(time.RFC3339)
	if claim.Dump {
		text += " (the output of a backup command, which you have to load yourself)"
	}
	if claim.OtherNamespace {
		text += " (from another namespace with the same name, so the data may belong to other people)"
	}
	if claim.Damaged {
		text += " (its repository is damaged, so the restore may fail)"
	}
	return text
}

// stepsAfterRestore returns lines of advice, given the outcomes that any claim has.
func stepsAfterRestore(outcomes map[totalloss.Outcome]bool, oldNodes int) []string {
	steps := []string{"Join the other machines, under any names. To get a token, run holt token create --role server, or --role agent."}
	if outcomes[totalloss.Restore] && oldNodes > 1 {
		steps = append(steps, fmt.Sprintf("The volumes are restored once %d nodes are Ready, or once nodes have stopped joining. To begin at once, run:", oldNodes),
			"  kubectl annotate pvc --all -A "+volumebackup.WaitForNodesAnnotation+"-")
	}
	if outcomes[totalloss.Restore] {
		steps = append(steps, "Each pod starts when its volumes are restored. To follow the progress, run: holt volume backups -A")
	}
	if outcomes[totalloss.Lost] {
		steps = append(steps, "The pods of a PVC whose data is lost do not start. Stop them, and then either fill the PVC from an archive,",
			"or delete the PVC and create it again for an empty volume:",
			"  holt volume import PVC FILE -n NAMESPACE --node NODE",
			"  kubectl delete pvc PVC -n NAMESPACE")
	}
	if outcomes[totalloss.Unprovisioned] {
		steps = append(steps, "A PVC that had no volume yet may have got data since, so its pods do not start. To use it empty, run:",
			"  kubectl annotate pvc PVC -n NAMESPACE "+transfer.IncompleteAnnotation+"-")
	}
	if outcomes[totalloss.External] {
		steps = append(steps, "Check the volumes that Holt does not back up. Their PVCs are unchanged, but data on the old machines is gone.")
	}
	return steps
}
