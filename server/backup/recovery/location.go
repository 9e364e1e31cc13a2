package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/backup/volumes/repository"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/cluster/ranges"
	"github.com/holt-project/holt/server/cluster/serverdir"
)

// originFile is the restoreOrigin. It is in Raft's directory, so that it appears and disappears together with the state.
const originFile = "restored.json"

// LocationRestore is a request for RestoreLocation.
type LocationRestore struct {
	// BackupChoice has no Keys, because they come from ReadKeys. A failure of ReadKeys is ignored if the directory is restored
	// already.
	BackupChoice
	ReadKeys func() (encryption.Ring, error)
	// IgnoreUnreadable restores the cluster even if the keys do not open the backups of some volumes. Their pods then wait.
	IgnoreUnreadable bool
}

// RestoredLocation describes the outcome of RestoreLocation.
type RestoredLocation struct {
	// Repeated says that the directory was restored before. In that case, only Address and Created are set.
	Repeated bool
	// Address and Created describe the backup of the state.
	Address string
	Created time.Time
	// Warnings are about the backups that could not be used.
	Warnings []string
	// Namespaces leaves out the cluster's own, such as kube-system, which always come from the state.
	Namespaces    []RecoveredNamespace
	MovedServices []totalloss.MovedService
	HostConflicts []totalloss.HostConflict
	// Claims are the PVCs of the state, except for the ephemeral ones. Others have a backup, but are not in the state.
	Claims, Others []RestoredClaim
	// Nodes is how many nodes the cluster had that could run pods.
	Nodes int
}

// RestoredClaim says where the data of a PVC comes from.
type RestoredClaim struct {
	Namespace, Name string
	Outcome         totalloss.Outcome
	// Backup is the ID of the backup, if there is one. The remaining fields describe it.
	Backup        string
	Taken         time.Time
	Dump, Damaged bool
	// OtherNamespace says that the backup was taken in another namespace with the same name as the state's.
	OtherNamespace bool
}

// RestoreLocation is Restore for a cluster that has lost every machine. It takes the state and the recovery points from
// target.BackupTo, removes the nodes, and has each PVC filled from its backup once the server runs. If it has restored the
// directory before, it does nothing.
func RestoreLocation(ctx context.Context, target Target, request LocationRestore) (RestoredLocation, error) {
	if len(target.Join) > 0 {
		return RestoredLocation{}, errors.New("--restore cannot be used with --join: restore the first server, and then join the others without --restore")
	}
	if target.BackupTo == "" {
		return RestoredLocation{}, errors.New("--restore needs --backup-to, the location that the cluster was backed up to")
	}
	origin, err := readOrigin(target.Dir)
	if err == nil {
		return RestoredLocation{Repeated: true, Address: origin.Address, Created: origin.Created}, origin.checkSameCluster(target, request)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return RestoredLocation{}, err
	}
	if err := checkEmpty(target.Dir); err != nil {
		return RestoredLocation{}, fmt.Errorf("--restore: %w; to run the cluster that is there, omit --restore", err)
	}
	request.Keys, err = request.ReadKeys()
	if err != nil {
		return RestoredLocation{}, err
	}
	found, err := FindBackup(ctx, target.S3, target.BackupTo, request.BackupChoice)
	if err != nil {
		return RestoredLocation{}, err
	}
	return request.restore(ctx, target, found)
}

func (request LocationRestore) restore(ctx context.Context, target Target, found FoundBackup) (RestoredLocation, error) {
	runner, cleanUp, err := temporaryRestic()
	if err != nil {
		return RestoredLocation{}, err
	}
	defer cleanUp()
	store := volumes.NewStore(found.cluster, runner)
	if err := store.Catalog.Load(ctx); err != nil {
		return RestoredLocation{}, fmt.Errorf("list the backups of volumes: %w", err)
	}
	done := RestoredLocation{Address: found.Address}
	for _, reason := range found.Skipped {
		done.Warnings = append(done.Warnings, "skipped a newer backup of the cluster's state: "+reason)
	}
	for _, err := range store.Catalog.Contents().Unreadable {
		done.Warnings = append(done.Warnings, "a backup of volumes may be missing from the list: "+err.Error())
	}

	prepare := func(r *restore, header backup.Header) error {
		if header.Key == "" { // the file may have been replaced since it was checked
			return fmt.Errorf("%s: %w", found.Address, errNotEncrypted)
		}
		request.SkipUnreadablePoints = request.IgnoreUnreadable
		recovered, err := request.planRecovery(ctx, store, r.store, header)
		if err != nil {
			return err
		}
		plan := recovered.Plan
		done.Namespaces = recovered.namespaces
		done.MovedServices = recovered.moved
		done.HostConflicts = recovered.hosts
		if plan.RestoresVolumes() {
			if err := runner.Check(ctx); err != nil {
				return fmt.Errorf("the volumes cannot be restored: %w", err)
			}
		}
		unreadable, err := request.checkKeys(ctx, store, plan)
		if err != nil {
			return err
		}
		done.Warnings = append(done.Warnings, unreadable...)
		done.Created = header.Created
		done.describe(r.store.View(), plan)
		r.origin = &restoreOrigin{Address: found.Address, Created: header.Created, Cluster: header.Cluster, Keys: request.Keys.IDs()}
		changes, err := totalloss.Amend(r.kinds, r.store.View(), plan)
		if err != nil {
			return err
		}
		return r.store.Renumber(revisionFloor(), changes)
	}
	err = readStored(ctx, found.cluster, found.name, func(file io.Reader, size int64) error {
		_, err := restoreFile(ctx, target, request.Progress.Reader("restoring", file, size), request.Keys, prepare)
		return err
	})
	if err != nil {
		return RestoredLocation{}, err
	}
	return done, nil
}

// checkKeys fails unless the keys open the repository of each chosen backup. With IgnoreUnreadable, it returns a warning for
// each one that they do not open.
func (request LocationRestore) checkKeys(ctx context.Context, store volumes.Store, plan totalloss.Plan) (unreadable []string, err error) {
	for _, claim := range plan.Claims {
		if claim.Outcome != totalloss.Restore {
			continue
		}
		_, err := store.Credentials(ctx, claim.Backup.Volume.Repository, request.Keys)
		switch {
		case errors.Is(err, repository.ErrNoKey), errors.Is(err, repository.ErrDamaged):
			unreadable = append(unreadable, fmt.Sprintf("PVC %s/%s cannot be restored: %v", claim.Namespace, claim.Name, err))
		case err != nil:
			return nil, fmt.Errorf("open the backup of PVC %s/%s: %w", claim.Namespace, claim.Name, err)
		}
	}
	if len(unreadable) > 0 && !request.IgnoreUnreadable {
		return nil, fmt.Errorf("nothing was restored, because the keys do not open the backups of all volumes; pass another file from "+
			"holt keys export, or add --ignore-unreadable-volumes to restore the rest:\n  %s", strings.Join(unreadable, "\n  "))
	}
	return unreadable, nil
}

func (r *RestoredLocation) describe(state fsm.View, plan totalloss.Plan) {
	withBackup := func(namespace, name string, outcome totalloss.Outcome, entry catalog.Entry) RestoredClaim {
		return RestoredClaim{Namespace: namespace, Name: name, Outcome: outcome,
			Backup: entry.Backup.ID, Taken: entry.Backup.Taken, Dump: entry.Volume.Dump, Damaged: entry.Damaged}
	}
	r.Nodes = plan.Nodes
	for _, claim := range plan.Claims {
		if claim.Outcome != totalloss.Ephemeral {
			r.Claims = append(r.Claims, withBackup(claim.Namespace, claim.Name, claim.Outcome, claim.Backup))
		}
	}
	for _, entry := range plan.Others {
		other := withBackup(entry.Backup.Namespace, entry.Volume.Claim, totalloss.Restore, entry)
		namespace, exists := state.Get(fsm.Key{Resource: "namespaces", Name: other.Namespace})
		other.OtherNamespace = exists && namespace.Value.GetUID() != entry.Backup.NamespaceUID
		r.Others = append(r.Others, other)
	}
}

// restoreOrigin records that RestoreLocation has written a data directory.
type restoreOrigin struct {
	// Address, Created and Cluster describe the backup of the state.
	Address string    `json:"address"`
	Created time.Time `json:"created"`
	Cluster string    `json:"cluster"`
	// Keys are the IDs of the keys that the restore was given.
	Keys []string `json:"keys"`
}

func (o *restoreOrigin) write(dir string) error {
	data, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(dir, originFile), append(data, '\n'))
}

func readOrigin(dir serverdir.Dir) (restoreOrigin, error) {
	var origin restoreOrigin
	path := filepath.Join(dir.Raft(), originFile)
	data, err := os.ReadFile(path)
	if err != nil {
		return origin, err
	}
	if err := json.Unmarshal(data, &origin); err != nil {
		return origin, fmt.Errorf("%s: %w; the directory has been restored, so omit --restore", path, err)
	}
	return origin, nil
}

// checkSameCluster fails if a repeated request is evidently meant for another cluster. Keys that cannot be read prove nothing.
func (o *restoreOrigin) checkSameCluster(target Target, request LocationRestore) error {
	given, err := request.ReadKeys()
	sameKeys := err != nil || slices.ContainsFunc(o.Keys, given.Has)
	if !sameKeys { // the file may be a newer export
		own, err := keyring.Load(target.Keyring)
		sameKeys = err != nil || slices.ContainsFunc(own.IDs(), given.Has)
	}
	if sameKeys && request.allowsCluster(o.Cluster) {
		return nil
	}
	return fmt.Errorf("--restore: %s holds another cluster, which was restored from %s: move it aside, or choose another --data-dir; "+
		"to run the cluster that is there, omit --restore", target.Dir, o.Address)
}

// RestoredRanges returns the address ranges of a data directory that RestoreLocation has written. It returns false for any
// other directory, and if the ranges cannot be read, which the start of the server then reports.
func RestoredRanges(dir serverdir.Dir) (ranges.Ranges, bool) {
	if _, err := readOrigin(dir); err != nil {
		return ranges.Ranges{}, false
	}
	restored, err := dir.ReadRanges()
	return restored, err == nil
}
