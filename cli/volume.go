package cli

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/linux/datadir"
)

func newVolume() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "volume",
		Short: "List, back up, restore, move, export and import persistent volumes",
		Example: `  holt volume list
  holt volume export data data.tar -n shop`,
		Args: arguments(),
		RunE: showHelp,
	}
	cmd.AddCommand(newVolumeList(), newVolumeMove(), newVolumeExport(), newVolumeImport(), newVolumePromote(),
		newVolumeAdopt(), newVolumeDiscard(), newVolumeTrash(), newVolumeInstallSnapshots(),
		newVolumeBackup(), newVolumeBackups(), newVolumeRestore(), newVolumeDump(), newVolumeForget())
	return cmd
}

// volumeCall holds what every subcommand needs. name is the first argument, which is a claim or a volume.
type volumeCall struct {
	volume.Cluster
	namespace, name string
	// endProgress erases the progress bar, so that a result can be printed.
	endProgress func()
}

// volumeCommand adds the common flags to cmd, and makes it connect to the cluster and call run. Notes and progress go to
// stderr, because stdout may carry an archive.
func volumeCommand(cmd *cobra.Command, run func(ctx context.Context, c volumeCall, args []string) error) *cobra.Command {
	var cluster clusterFlags
	var namespace string
	cluster.add(cmd)
	if strings.Contains(cmd.Use, "CLAIM") {
		namespaceFlag(cmd, &namespace, "namespace of the claim (default: the context's namespace)")
		cmd.ValidArgsFunction = completeClaim
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, contextNamespace, err := cluster.connectAll(cmd.Context())
		if err != nil {
			return err
		}
		defer api.Close()
		bar := progress.New(cmd.ErrOrStderr())
		defer bar.End()
		c := volumeCall{
			Cluster:     volume.Cluster{API: api, Note: bar.Note, Progress: bar.Show},
			namespace:   cmp.Or(namespace, contextNamespace, "default"),
			endProgress: bar.End,
		}
		if len(args) > 0 {
			if c.name, err = objectName(args[0]); err != nil {
				return err
			}
		}
		return run(cmd.Context(), c, args)
	}
	return cmd
}

// objectName returns the name in an argument, which may have a prefix as in the output of kubectl get -o name.
func objectName(arg string) (string, error) {
	name := arg
	for _, prefix := range []string{"pvc/", "persistentvolumeclaim/", "pv/", "persistentvolume/"} {
		name = strings.TrimPrefix(name, prefix)
	}
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return "", fmt.Errorf("%q is not a valid name; to select a namespace, use -n", arg)
	}
	return name, nil
}

// completeClaim completes the CLAIM argument, and leaves a FILE after it to the shell.
func completeClaim(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 1 && strings.HasSuffix(cmd.Use, "FILE") {
		return nil, cobra.ShellCompDirectiveDefault
	}
	if strings.Contains(cmd.Use, "VOLUME") { // the claim comes second
		if len(args) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		args = args[1:]
	}
	source := claimNames
	if flagValue(cmd, "snapshot") == "true" {
		source = objectNames(schema.GroupVersionResource{Group: "snapshot.storage.k8s.io", Version: "v1", Resource: "volumesnapshots"}, true)
	}
	return completeArgument(source)(cmd, args, typed)
}

func newVolumeList() *cobra.Command {
	var output outputFlag
	var node, namespace string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List volumes with their nodes, usage and health",
		Long: `List volumes with their nodes, usage and health.

The list covers all namespaces unless you pass -n. It also shows the data on the nodes' disks that no volume
uses, such as the trash, and the next step for each volume that needs attention.`,
		Example: `  holt volume list
  holt volume list --node agent-1 -o json`,
		Args: arguments(),
	}
	output.add(cmd)
	namespaceFlag(cmd, &namespace, "only list the volumes of this namespace")
	cmd.Flags().BoolP("all-namespaces", "A", false, "list the volumes of all namespaces, which is the default")
	cmd.MarkFlagsMutuallyExclusive("namespace", "all-namespaces")
	cmd.Flags().StringVar(&node, "node", "", "only list the volumes that have a copy on this node")
	completeFlag(cmd, "node", nodeNames)
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		rows, err := c.List(ctx, node)
		if apierrors.IsForbidden(err) {
			return fmt.Errorf("%w\nThis command reads the volumes, nodes and pods of the whole cluster, even with -n. "+
				"To list the PersistentVolumeClaims of one namespace, run: holt get pvc -n %s", err, cmp.Or(namespace, c.namespace))
		}
		if err != nil {
			return err
		}
		if namespace != "" {
			rows = slices.DeleteFunc(rows, func(row volume.Row) bool { return cmp.Or(row.Namespace, row.FormerNamespace) != namespace })
		}
		if output.isJSON() {
			return printJSONLine(cmd, rows)
		}
		return printVolumes(cmd, c, rows)
	})
}

// printVolumes prints the table, and then the next steps as notes.
func printVolumes(cmd *cobra.Command, c volumeCall, rows []volume.Row) error {
	if err := volume.PrintTable(cmd.OutOrStdout(), rows); err != nil {
		return err
	}
	if steps := volume.NextSteps(rows); len(steps) > 0 {
		c.Note("\nNext steps:\n  " + strings.Join(steps, "\n  "))
	}
	return nil
}

func newVolumeMove() *cobra.Command {
	var from, to string
	var all bool
	cmd := &cobra.Command{
		Use:   "move (CLAIM | --all --from NODE) --to NODE",
		Short: "Move a volume, or all of a node's volumes, to another node",
		Long: `Move a volume, or all of a node's volumes, to another node.

CLAIM is the name of a PersistentVolumeClaim, which stays bound during the move. The volume must not be in use
by a pod, unless it is replicated. The old copy is deleted only after the new one has been synced to disk,
read back and verified. Volume snapshots stay on the old node. If a move is interrupted, you can run it again.`,
		Example: `  holt volume move data --to agent-2 -n shop
  holt volume move --all --from agent-1 --to agent-2`,
		Args: func(cmd *cobra.Command, args []string) error {
			switch {
			case all && len(args) > 0:
				return usageError(cmd, fmt.Sprintf("unexpected argument %q; pass either one claim or --all", args[0]))
			case !all && len(args) != 1:
				return arguments("CLAIM")(cmd, args)
			case all && from == "":
				return usageError(cmd, "missing flag --from NODE, which is required with --all")
			case to == "":
				return usageError(cmd, "missing flag --to NODE")
			case to == from:
				return usageError(cmd, "--to and --from must be different nodes")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "node to move to")
	completeFlag(cmd, "to", nodeNames)
	cmd.Flags().StringVar(&from, "from", "", "node to move from; required with --all, and for a replicated volume")
	completeFlag(cmd, "from", nodeNames)
	cmd.Flags().BoolVar(&all, "all", false, "move all volumes of the --from node, in all namespaces")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if all {
			return c.MoveAll(ctx, from, to)
		}
		return c.Move(ctx, c.namespace, c.name, from, to)
	})
}

func newVolumeExport() *cobra.Command {
	var snapshot bool
	cmd := &cobra.Command{
		Use:   "export CLAIM FILE",
		Short: "Save an unused volume or a VolumeSnapshot as a tar file",
		Long: `Save an unused volume or a VolumeSnapshot as a tar file.

CLAIM is the name of a PersistentVolumeClaim that no pod is using. FILE must not exist yet, and appears only
when it is complete. Use - to write to standard output. The archive ends with a hash, which holt volume import
verifies.`,
		Example: `  holt volume export data data.tar -n shop
  holt volume export --snapshot nightly - | gzip > nightly.tar.gz`,
		Args: arguments("CLAIM", "FILE"),
	}
	cmd.Flags().BoolVar(&snapshot, "snapshot", false, "treat the first argument as the name of a VolumeSnapshot")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, args []string) error {
		export := c.Export
		if snapshot {
			export = c.ExportSnapshot
		}
		if args[1] == "-" {
			if err := protectOutput(cmd); err != nil {
				return err
			}
			return export(ctx, c.namespace, c.name, rawOutput(cmd))
		}
		err := writeNewFile(args[1], func(f *os.File) error { return export(ctx, c.namespace, c.name, f) })
		if err != nil {
			return err
		}
		c.Note("Saved and verified " + args[1] + ".")
		return nil
	})
}

// writeNewFile writes path.part, and renames it to path once it is complete and synced. If the process is killed, the next
// run replaces the partial file.
func writeNewFile(path string, write func(*os.File) error) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s already exists; remove it, or choose another name", path)
	}
	return datadir.Write(path, datadir.Options{Temp: path + ".part"}, write)
}

func newVolumeImport() *cobra.Command {
	var o volume.Import
	cmd := &cobra.Command{
		Use:   "import CLAIM FILE",
		Short: "Fill an unused volume from a tar file",
		Long: `Fill an unused volume from a tar file.

CLAIM is the name of a PersistentVolumeClaim that no pod is using. If it is still Pending, its volume is
created on the node that you give with --node. If its files are gone, it gets a new volume under the same name.

FILE is an archive from holt volume export or a plain tar file, and may be compressed with gzip. Use - to read
from standard input. The files appear all at once, after the archive has been verified.`,
		Example: `  holt volume import data data.tar -n shop
  tar -C files -c . | holt volume import data - --node agent-1`,
		Args: arguments("CLAIM", "FILE"),
	}
	cmd.Flags().StringVar(&o.Node, "node", "", "node on which to create the volume if the claim is Pending, or its files are gone")
	completeFlag(cmd, "node", nodeNames)
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace all existing data in the volume; a local volume's old data goes to the trash")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, args []string) error {
		o.Namespace = c.namespace
		o.Claim = c.name
		o.Archive = cmd.InOrStdin()
		if args[1] != "-" {
			f, err := os.Open(args[1])
			if err != nil {
				return err
			}
			defer f.Close()
			info, err := f.Stat()
			if err != nil {
				return err
			}
			if info.IsDir() {
				return fmt.Errorf("%s is a directory; to import it, run: tar -C %[1]s -c . | holt volume import %s -", args[1], c.name)
			}
			o.Archive = f
			o.Bytes = info.Size()
		}
		if err := c.Import(ctx, o); err != nil {
			return err
		}
		c.Note("Imported into claim " + c.name + ".")
		return nil
	})
}

func newVolumePromote() *cobra.Command {
	var node string
	var acceptLoss bool
	cmd := &cobra.Command{
		Use:   "promote CLAIM --node NODE",
		Short: "Recover an Unavailable replicated volume from one copy, at the risk of losing data",
		Long: `Recover an Unavailable replicated volume from one copy, at the risk of losing data.

Without --accept-loss, the command only explains what may be lost, and changes nothing. With that flag, it
discards the other copy.`,
		Example: `  # See what may be lost, then go ahead.
  holt volume promote data --node agent-1
  holt volume promote data --node agent-1 --accept-loss`,
		Args: arguments("CLAIM"),
	}
	cmd.Flags().StringVar(&node, "node", "", "node whose copy to keep")
	completeFlag(cmd, "node", nodeNames)
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "discard the other copy, including any writes that exist only on that copy")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		return c.Promote(ctx, c.namespace, c.name, node, acceptLoss)
	})
}
