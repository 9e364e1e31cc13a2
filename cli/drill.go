//go:build linux

package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/cli/drill"
	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/imagebackup"
)

func addDrill(snapshot *cobra.Command) { snapshot.AddCommand(newSnapshotDrill(), newDrillChild()) }

// drillFlags are the flags of holt snapshot drill.
type drillFlags struct {
	output          outputFlag
	keyring         string
	servers         int
	volumes, images bool
	choice          backupChoiceFlags
	store           s3.Config
}

func newSnapshotDrill() *cobra.Command {
	var d drillFlags
	cmd := &cobra.Command{
		Use:   "drill FILE",
		Short: "Test a snapshot by restoring it into a temporary cluster",
		Long: `Test a snapshot by restoring it into a temporary cluster.

The command restores the snapshot, reads every object and then removes the cluster. The temporary cluster
consists only of servers, in a network namespace with no route to the outside. It runs no controllers and no
agents, so none of your production workloads run twice. Its data stays in memory and disappears when the
command exits, even if it crashes.

FILE can also be the location of --backup-to, and the drill then takes the snapshot that holt install --restore
would. It also reads back every backup of a volume, every recovery point and the pushed images, without storing
them. To leave some of that out, pass --volumes=false or --images=false. The drill never writes to the location.`,
		Example: `  # Test one snapshot.
  sudo holt snapshot drill state.holt --keyring keyring.json

  # Test everything that is needed after the loss of every machine.
  sudo holt snapshot drill s3://backups/holt --keyring keyring.json`,
		Args: arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error { return d.run(cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringVar(&d.keyring, "keyring", "", "key ring file, as printed by holt keys export")
	f.IntVar(&d.servers, "servers", 3, "number of servers in the temporary cluster; each loads the whole cluster state into memory")
	f.BoolVar(&d.volumes, "volumes", false, "read back all backups of PVCs and all recovery points, and fail if one is missing or damaged (default true for a location)")
	f.BoolVar(&d.images, "images", false, "verify the files of all pushed images (default true for a location)")
	d.choice.add(cmd)
	d.output.add(cmd)
	s3Flags(cmd, &d.store)
	return cmd
}

func (d *drillFlags) run(cmd *cobra.Command, source string) error {
	if d.servers < 1 || d.servers > 5 {
		return fmt.Errorf("--servers must be from 1 to 5, not %d", d.servers)
	}
	ctx := cmd.Context()
	bar := progress.New(cmd.ErrOrStderr())
	defer bar.End()
	choice, err := d.choice.parse(bar)
	if err != nil {
		return err
	}
	choice.Keys, err = readRing(ctx, d.keyring, d.store, source)
	if err != nil {
		return err
	}
	found := recovery.FoundBackup{Address: source}
	if recovery.IsLocation(ctx, d.store, source) {
		if d.keyring == "" {
			return fmt.Errorf("%s is not a file, and the backups in a location need --keyring with the output of holt keys export", source)
		}
		d.volumes = d.volumes || !cmd.Flags().Changed("volumes")
		d.images = d.images || !cmd.Flags().Changed("images")
		found, err = recovery.FindBackup(ctx, d.store, source, choice)
		if err != nil {
			return err
		}
	}
	var report *drill.Report
	err = backup.Fetch(ctx, d.store, found.Address, bar.Show, func(path string) (err error) {
		report, err = d.drillFile(ctx, path, found.Address, choice)
		if err != nil {
			return fmt.Errorf("%s: %w", found.Address, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	bar.End()
	report.File = found.Address
	report.Skipped = found.Skipped
	if found.SkippedUnreadable {
		report.AddUnreadableState()
	}
	return d.print(cmd, report)
}

// drillFile tests the backup from address, of which path is a local copy.
func (d *drillFlags) drillFile(ctx context.Context, path, address string, choice recovery.BackupChoice) (*drill.Report, error) {
	report, err := drill.Run(ctx, path, choice.Keys, d.servers, choice.Progress)
	if err != nil || !d.volumes && !d.images {
		return report, err
	}
	check := recovery.DataCheck{BackupChoice: choice, S3: d.store, Address: address, Volumes: d.volumes, Images: d.images,
		VerifyImages: imagebackup.Verify}
	data, err := check.Run(ctx, path)
	if err != nil {
		return nil, err
	}
	report.AddData(data)
	return report, nil
}

func (d *drillFlags) print(cmd *cobra.Command, report *drill.Report) (err error) {
	if d.output.isJSON() {
		err = printJSONLine(cmd, report)
	} else {
		err = report.Print(cmd.OutOrStdout())
	}
	switch {
	case err != nil || len(report.Problems) == 0:
		return err
	case report.OnlyDataFailed():
		return errors.New("the drill failed, because a restore would not bring back all data; see the problems in the report")
	}
	return errors.New("the drill failed; try another backup, or the version of holt that created this backup")
}

// newDrillChild returns the hidden command that holt snapshot drill runs inside the drill's namespaces.
func newDrillChild() *cobra.Command {
	return &cobra.Command{
		Use:    drill.ChildCommand,
		Short:  "Run the servers of a drill",
		Hidden: true,
		Args:   arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return drill.Child(cmd.Context(), cmd.InOrStdin(), rawOutput(cmd))
		},
	}
}
