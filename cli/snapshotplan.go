package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/shellword"
)

// maxEffectRows limits the text output for each kind of effect, and the list of nodes.
const maxEffectRows = 20

// effectTexts has the heading and the next step for each kind of effect.
var effectTexts = map[holtapi.EffectKind]struct{ heading, next string }{
	holtapi.EffectDeleted: {"Deleted, because they are ephemeral volumes that the backup was deleting",
		"Their data does not go to the trash."},
	holtapi.EffectOrphaned: {"Orphaned, because the backup has no PVC for them",
		"Their data stays. To use a built-in volume, create its namespace if necessary, and adopt it. For any other, create its PersistentVolume again."},
	holtapi.EffectMisplaced: {"Misplaced, because they have moved since the backup",
		"Their data stays. Their pods cannot start until you point each volume to it."},
	holtapi.EffectWithoutData: {"Back without their data",
		"After the restore, check holt volume list, because a node may not have reported the data yet.\n" +
			"If the data is really gone, fill each PVC from an archive, or delete it."},
	holtapi.EffectUnverified: {"Back, but no node can confirm that their data exists",
		"Check a built-in volume with holt volume list once its node is Ready, and any other in its storage system."},
	holtapi.EffectReassigned: {"Given back to the PVC that they have in the backup",
		"That PVC's pods can read everything that was written since."},
	holtapi.EffectFromTrash: {"Back from the trash",
		"They have the data from the time of their deletion."},
	holtapi.EffectLeftOut: {"Left out, because the backup was about to erase them",
		"Any data that remains shows up in holt volume list."},
	holtapi.EffectDeletionCanceled: {"Pending deletions that are canceled",
		"If you still want them deleted, delete them again."},
	holtapi.EffectRetained: {"Restored with the policy Retain instead of Delete",
		"Their data outlives a deletion, until you change the policy again with kubectl edit."},
}

func printPreview(cmd *cobra.Command, plan holtapi.RestorePlan) error {
	summary := "The restore would affect these volumes. Run the commands below only after the restore."
	if len(plan.Effects) == 0 {
		summary = "The restore would not orphan, misplace or delete any volume."
	}
	_, err := io.WriteString(cmd.OutOrStdout(), summary+"\n"+formatPlan(plan, explicitClusterFlags(cmd))+formatNotes(cmd, plan.RestoreNotes))
	return err
}

func printRestoreAnswer(cmd *cobra.Command, answer holtapi.RestoreAnswer) error {
	text := fmt.Sprintf("restored %d objects from revision %d and kept %d; the cluster's revision moved from %d to %d\n",
		answer.Objects, answer.Snapshot, answer.Kept, answer.Before, answer.After)
	if answer.Volumes != nil {
		text += formatPlan(*answer.Volumes, explicitClusterFlags(cmd))
	}
	text += formatNotes(cmd, answer.RestoreNotes)
	if file := answer.Backup; file != nil {
		text += fmt.Sprintf("\nServer %s has the previous state in %s. To undo the restore, run:\n", file.Server, file.Path)
		// Without --role-bindings, the undo would leave out the bindings that this restore has removed.
		text += fmt.Sprintf("  holt snapshot restore %s --from-server %s%s --role-bindings --yes\n", file.Name, file.Server, explicitClusterFlags(cmd))
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}

// explicitClusterFlags repeats the flags with which the user chose the cluster, so that a printed command reaches the same one.
func explicitClusterFlags(cmd *cobra.Command) (text string) {
	for _, name := range []string{"kubeconfig", "context"} {
		if cmd.Flags().Changed(name) {
			text += " --" + name + " " + shellword.Quote(flagValue(cmd, name))
		}
	}
	return text
}

// formatPlan returns one paragraph for each kind of effect, each after an empty line. It appends flags to each command.
func formatPlan(plan holtapi.RestorePlan, flags string) string {
	var text strings.Builder
	for _, kind := range holtapi.EffectKinds {
		effects := slices.DeleteFunc(slices.Clone(plan.Effects), func(e holtapi.RestoreEffect) bool { return e.Kind != kind })
		formatEffects(&text, kind, effects, len(effects)+plan.Omitted[kind], flags)
	}
	if hasRivalVolumes(plan.Effects) {
		text.WriteString("\nIf a PVC has several volumes above, compare them in holt volume list after the restore, and adopt only one.\n")
	}
	nodes := plan.UnreportedNodes
	if len(nodes) == 0 {
		return text.String()
	}
	names := strings.Join(nodes[:min(len(nodes), maxEffectRows)], ", ")
	if len(nodes) > maxEffectRows {
		names += ", and others"
	}
	fmt.Fprintf(&text, "\nSome volumes may be missing here, because these nodes cannot report what is on their disks: %s\n", names)
	text.WriteString("Such a node is down, or has a disk problem. See holt status.\n")
	return text.String()
}

func formatEffects(text *strings.Builder, kind holtapi.EffectKind, effects []holtapi.RestoreEffect, total int, flags string) {
	if total == 0 {
		return
	}
	shown := effects[:min(len(effects), maxEffectRows)]
	fmt.Fprintf(text, "\n%s (%d):\n", effectTexts[kind].heading, total)
	table := tabwriter.NewWriter(text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "  NAMESPACE\tPVC\tVOLUME\tCLASS\tNODE\tNOTE")
	for _, e := range shown {
		cells := []string{e.Namespace, e.Claim, e.Volume, e.Class, strings.Join(e.Nodes, ","), e.Note}
		for i := range cells {
			cells[i] = cmp.Or(cells[i], "-")
		}
		fmt.Fprintln(table, "  "+strings.Join(cells, "\t"))
	}
	_ = table.Flush() // a strings.Builder never fails
	if total > len(shown) {
		fmt.Fprintf(text, "  and %d more; see the preview with -o json, or holt volume list after the restore\n", total-len(shown))
	}
	for _, step := range nextSteps(kind, shown) {
		fmt.Fprintln(text, step)
	}
	for _, e := range shown {
		if e.Command != "" {
			fmt.Fprintln(text, "  "+e.Command+flags)
		}
	}
}

// nextSteps returns the advice for some effects of one kind. Only for WithoutData does it depend on the effects.
func nextSteps(kind holtapi.EffectKind, effects []holtapi.RestoreEffect) (steps []string) {
	if kind != holtapi.EffectWithoutData || len(effects) == 0 {
		return []string{effectTexts[kind].next}
	}
	for _, e := range effects {
		step := effectTexts[kind].next
		switch {
		case e.Claim == "":
			step = "The data of a volume snapshot cannot be brought back. Delete its VolumeSnapshot, and take a new one."
		case strings.HasPrefix(e.Command, "holt volume adopt "):
			step = "If a PVC has used another volume since, stop its pods and adopt that volume instead of importing an archive."
		}
		if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	return steps
}

// hasRivalVolumes reports whether the commands of the effects attach different volumes to one PVC.
func hasRivalVolumes(effects []holtapi.RestoreEffect) bool {
	volumeOf := map[string]string{}
	for _, e := range effects {
		isAdoptable := e.Kind == holtapi.EffectOrphaned || e.Kind == holtapi.EffectMisplaced
		if !isAdoptable || e.Claim == "" {
			continue
		}
		claim := e.Namespace + "/" + e.Claim
		if other, ok := volumeOf[claim]; ok && other != e.Volume {
			return true
		}
		volumeOf[claim] = e.Volume
	}
	return false
}
