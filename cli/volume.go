package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/cli/volume"
	"github.com/holt-project/holt/internal/linux/datadir"
)

func newVolume() *cobra.Command {
	cmd := &cobra.Command{Use: "volume", Short: "List, move, export and import persistent volumes",
		Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(newVolumeList(), newVolumeMove(), newVolumeExport(), newVolumeImport(), newVolumePromote(),
		newVolumeInstallSnapshots())
	return cmd
}

// volumeCall is one run of a subcommand. claim is its first argument, if it has one.
type volumeCall struct {
	volume.Cluster
	namespace, claim string
}

// volumeCommand adds the common flags. Notes and progress go to stderr, because stdout may carry an archive.
func volumeCommand(cmd *cobra.Command, run func(ctx context.Context, c volumeCall, args []string) error) *cobra.Command {
	var kubeconfig, namespace string
	kubeconfigFlag(cmd, &kubeconfig)
	if strings.Contains(cmd.Use, "CLAIM") {
		cmd.Flags().StringVarP(&namespace, "namespace", "n", "", "the claim's namespace (default: the kubeconfig's)")
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		api, current, err := connectAll(cmd.Context(), kubeconfig)
		if err != nil {
			return err
		}
		defer api.Close()
		bar := progress.New(cmd.ErrOrStderr())
		defer bar.End()
		c := volumeCall{Cluster: volume.Cluster{API: api, Note: bar.Note, Progress: bar.Show}, namespace: cmp.Or(namespace, current, "default")}
		if len(args) > 0 {
			c.claim = strings.TrimPrefix(strings.TrimPrefix(args[0], "pvc/"), "persistentvolumeclaim/")
			if len(validation.IsDNS1123Subdomain(c.claim)) > 0 {
				return fmt.Errorf("%q is not a valid name; give a namespace with -n", args[0])
			}
		}
		return run(cmd.Context(), c, args)
	}
	return cmd
}

func newVolumeList() *cobra.Command {
	var output, node string
	cmd := &cobra.Command{Use: "list", Short: "List the volumes of all namespaces with their nodes, use and health", Args: cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) error {
			if output != "" && output != "json" {
				return fmt.Errorf("--output %s: the only format is json", output)
			}
			return nil
		}}
	cmd.Flags().StringVarP(&output, "output", "o", "", "json, instead of a table")
	cmd.Flags().StringVar(&node, "node", "", "only the volumes that have a copy on this node")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		rows, err := c.List(ctx, node)
		if err != nil {
			return err
		}
		if output == "json" {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(rows)
		}
		return volume.PrintTable(cmd.OutOrStdout(), rows)
	})
}

func newVolumeMove() *cobra.Command {
	var from, to string
	var all bool
	cmd := &cobra.Command{
		Use:   "move (CLAIM | --all --from NODE) --to NODE",
		Short: "Move a volume, or all volumes of a node, to another node",
		Long: `Move a volume, or all volumes of a node, to another node.

No pod may use the volume, unless it is replicated. The old copy is deleted after the new copy was synced, read back and
verified. The claim stays bound. Volume snapshots stay on the old node. An interrupted move can be run again.`,
		Args: func(_ *cobra.Command, args []string) error {
			if to == "" || to == from || all && (from == "" || len(args) > 0) || !all && len(args) != 1 {
				return errors.New("give one claim, or --all with --from; and give another node with --to")
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "the new node")
	cmd.Flags().StringVar(&from, "from", "", "the old node; needed for --all and for a replicated volume")
	cmd.Flags().BoolVar(&all, "all", false, "move all volumes of the node --from, in all namespaces")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		if all {
			return c.MoveAll(ctx, from, to)
		}
		return c.Move(ctx, c.namespace, c.claim, from, to)
	})
}

func newVolumeExport() *cobra.Command {
	var snapshot bool
	cmd := &cobra.Command{
		Use:   "export CLAIM FILE",
		Short: "Save a volume that no pod uses, or a VolumeSnapshot, as a tar file",
		Long: `Save a volume that no pod uses, or a VolumeSnapshot, as a tar file.

The archive ends with a hash, which holt volume import verifies. FILE must not exist, and appears only when it is whole.
The FILE - is the standard output.`,
		Args: cobra.ExactArgs(2),
	}
	cmd.Flags().BoolVar(&snapshot, "snapshot", false, "the first argument names a VolumeSnapshot")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, args []string) error {
		export := c.Export
		if snapshot {
			export = c.ExportSnapshot
		}
		if args[1] == "-" {
			return export(ctx, c.namespace, c.claim, cmd.OutOrStdout())
		}
		err := writeNewFile(args[1], func(f *os.File) error { return export(ctx, c.namespace, c.claim, f) })
		if err == nil {
			c.Note("Saved and verified " + args[1] + ".")
		}
		return err
	})
}

// writeNewFile gives a file its name when it is whole and synced. The next run replaces the part that a killed run has left.
func writeNewFile(path string, write func(*os.File) error) error {
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s exists; remove it, or give another name", path)
	}
	return datadir.Write(path, datadir.Options{Temp: path + ".part"}, write)
}

func newVolumeImport() *cobra.Command {
	var o volume.Import
	cmd := &cobra.Command{
		Use:   "import CLAIM FILE",
		Short: "Fill a volume that no pod uses from a tar file",
		Long: `Fill a volume that no pod uses from a tar file.

FILE is an archive of holt volume export or a plain tar file, also compressed by gzip. The FILE - is the standard input.
The files appear all at once, after the archive is verified. A Pending claim gets its volume on the node --node.`,
		Args: cobra.ExactArgs(2),
	}
	cmd.Flags().StringVar(&o.Node, "node", "", "the node for the volume of a Pending claim")
	cmd.Flags().BoolVar(&o.Overwrite, "overwrite", false, "replace all data that the volume has")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, args []string) error {
		o.Namespace, o.Claim, o.Archive = c.namespace, c.claim, cmd.InOrStdin()
		if args[1] != "-" {
			f, err := os.Open(args[1])
			if err != nil {
				return err
			}
			defer f.Close()
			info, err := f.Stat()
			if err != nil || info.IsDir() {
				return cmp.Or(err, fmt.Errorf("%s is a folder; run: tar -C %[1]s -c . | holt volume import %s -", args[1], c.claim))
			}
			o.Archive, o.Bytes = f, info.Size()
		}
		err := c.Import(ctx, o)
		if err == nil {
			c.Note("Imported into claim " + c.claim + ".")
		}
		return err
	})
}

func newVolumePromote() *cobra.Command {
	var node string
	var acceptLoss bool
	cmd := &cobra.Command{
		Use:   "promote CLAIM --node NODE",
		Short: "Make an Unavailable replicated volume usable from one copy, and accept a loss of data",
		Long: `Make an Unavailable replicated volume usable from one copy, and accept a loss of data.

Without --accept-loss, the command says what may be lost, and changes nothing. With it, the other copy is discarded.`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&node, "node", "", "the node whose copy becomes the volume")
	cmd.Flags().BoolVar(&acceptLoss, "accept-loss", false, "discard the other copy, with each write that only it has")
	return volumeCommand(cmd, func(ctx context.Context, c volumeCall, _ []string) error {
		return c.Promote(ctx, c.namespace, c.claim, node, acceptLoss)
	})
}
