package recovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/api"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/amend/totalloss"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
	"github.com/holt-project/holt/server/kinds"
)

// DataCheck reads back the volumes and images that RestoreLocation would need along with a backup of the state, and all
// other backups and recovery points in the location. It needs no cluster, and changes nothing in the location.
type DataCheck struct {
	BackupChoice
	S3 s3.Config
	// Address is where the backup of the state is stored in its location.
	Address         string
	Volumes, Images bool
	// VerifyImages is required if Images is set.
	VerifyImages ImageVerifier
}

// ImageVerifier reads back the files of pushed images from their directory in a location. It returns the number and the total
// size of the intact ones, even if others are not. Package imagebackup, in the layer above this one, knows their format.
type ImageVerifier func(ctx context.Context, dir location.Location, keys encryption.Ring, blobs []images.Blob,
	progress backup.Progress) (intact int, size int64, err error)

// CheckedData is the result of a DataCheck. Volumes, History and Images are nil unless they were checked.
type CheckedData struct {
	Volumes []CheckedVolume
	History *CheckedHistory
	Images  *CheckedImages
	// Problems do not belong to one volume or to the images.
	Problems []string
}

// CheckedVolume is the result for one PVC.
type CheckedVolume struct {
	Namespace string `json:"namespace"`
	Claim     string `json:"claim"`
	// Backup, Taken and Dump describe the backup, if there is one. Files and Bytes count what was read back.
	Backup string    `json:"backup,omitempty"`
	Taken  time.Time `json:"taken,omitzero"`
	Dump   bool      `json:"dump,omitempty"`
	Files  int64     `json:"files"`
	Bytes  int64     `json:"bytes"`
	// Note says why it is no failure that the PVC has no backup.
	Note    string `json:"note,omitempty"`
	Problem string `json:"problem,omitempty"`
}

// CheckedImages is the result for the files of all pushed images. Bytes is the size of the intact ones.
type CheckedImages struct {
	Files   int    `json:"files"`
	Intact  int    `json:"intact"`
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem,omitempty"`
}

// Run checks the data that belongs to the backup at path, which is the file at Address or a copy of it. Data that is missing
// or damaged is reported in the result, and is no error.
func (d DataCheck) Run(ctx context.Context, path string) (checked CheckedData, err error) {
	file, err := os.Open(path)
	if err != nil {
		return CheckedData{}, err
	}
	defer file.Close()
	f, err := backup.Open(d.Progress.File("loading", file))
	if err != nil {
		return CheckedData{}, err
	}
	cluster, err := d.clusterDir(f.Cluster)
	if err != nil {
		return CheckedData{}, err
	}
	state := fsm.New(kinds.Builtin().Schema(), 0)
	if err := f.LoadAsSaved(ctx, state, d.Keys, api.DefaultVersion.GitVersion, nil, 0); err != nil {
		return CheckedData{}, err
	}
	runner, cleanUp, err := temporaryRestic()
	if err != nil {
		return CheckedData{}, err
	}
	defer cleanUp()
	store := volumes.NewStore(cluster, runner)
	if err := store.Catalog.Load(ctx); err != nil {
		return CheckedData{}, fmt.Errorf("list the backups of volumes: %w", err)
	}
	// The images come first, because a leader may expire points while the volumes are being read.
	if d.Images {
		checked.Images = d.checkImages(ctx, cluster, state.View(), store.Catalog.Contents())
	}
	if !d.Volumes {
		return checked, ctx.Err()
	}
	if contents := store.Catalog.Contents(); len(contents.Backups)+len(contents.Points) > 0 {
		if err := runner.Check(ctx); err != nil {
			return CheckedData{}, err
		}
	}
	d.SkipUnreadablePoints = true
	plan, err := d.planRecovery(ctx, store, state, f.Header)
	if err != nil {
		return CheckedData{}, err
	}
	checked.Volumes = d.checkVolumes(ctx, store, plan.Plan)
	checked.History, checked.Problems = d.checkHistory(ctx, store)
	for _, namespace := range plan.namespaces {
		if namespace.Unreadable != nil {
			checked.Problems = append(checked.Problems, fmt.Sprintf("namespace %s cannot be recovered from its point: %v", namespace.Name, namespace.Unreadable))
		}
	}
	for _, err := range store.Catalog.Contents().Unreadable {
		checked.Problems = append(checked.Problems, err.Error())
	}
	return checked, ctx.Err()
}

// clusterDir returns the cluster's directory, given that Address is LOCATION/CLUSTER/SERVER/FILE.
func (d DataCheck) clusterDir(id string) (cluster location.Location, err error) {
	address := d.Address
	if !strings.HasPrefix(address, s3.Scheme) {
		address, err = filepath.Abs(address)
		if err != nil {
			return location.Location{}, err
		}
	}
	parts := strings.Split(address, "/")
	dirParts := parts[:max(0, len(parts)-2)]
	if len(dirParts) == 0 || dirParts[len(dirParts)-1] != fmt.Sprintf("%.16s", id) {
		return location.Location{}, errors.New("--volumes and --images need the location of --backup-to, or a file that is stored there")
	}
	return location.Open(d.S3, strings.Join(dirParts, "/"))
}

func (d DataCheck) checkVolumes(ctx context.Context, store volumes.Store, plan totalloss.Plan) []CheckedVolume {
	checked := []CheckedVolume{}
	for _, claim := range plan.Claims {
		switch claim.Outcome {
		case totalloss.Ephemeral:
		case totalloss.Restore:
			checked = append(checked, d.readBack(ctx, store, claim))
		default:
			checked = append(checked, judgeWithoutBackup(claim))
		}
	}
	return checked
}

func (d DataCheck) readBack(ctx context.Context, store volumes.Store, claim totalloss.Claim) CheckedVolume {
	entry := claim.Backup
	read, err := store.ReadBack(ctx, entry.Volume, d.Keys, func(done int64) {
		if d.Progress != nil {
			d.Progress(claim.Namespace+"/"+claim.Name, done, entry.Volume.Bytes)
		}
	})
	checked := CheckedVolume{Namespace: claim.Namespace, Claim: claim.Name, Backup: entry.Backup.ID, Taken: entry.Backup.Taken,
		Dump: entry.Volume.Dump, Files: read.Files, Bytes: read.Bytes}
	if err != nil {
		checked.Problem = fmt.Sprintf("its backup %s cannot be read: %v", entry.Backup.ID, err)
	}
	return checked
}

func judgeWithoutBackup(claim totalloss.Claim) CheckedVolume {
	checked := CheckedVolume{Namespace: claim.Namespace, Claim: claim.Name}
	state, reason := volumebackup.Exclusion(claim.PersistentVolumeClaim, claim.Volume)
	switch {
	case volumebackup.IsRestoring(claim.PersistentVolumeClaim):
		checked.Problem = fmt.Sprintf("it is waiting for a backup that the location does not have; see holt volume backups -n %s", claim.Namespace)
	case state == volumebackup.Excluded:
		checked.Note = reason
	case claim.Outcome == totalloss.External:
		checked.Note = "Holt does not back up this kind of volume"
	default:
		checked.Problem = fmt.Sprintf("it has no backup; take one with holt volume backup %s -n %s, or if it needs none, run: "+
			"kubectl annotate pvc %[1]s -n %[2]s %[3]s=false", claim.Name, claim.Namespace, volumebackup.IncludeAnnotation)
	}
	return checked
}

func (d DataCheck) checkImages(ctx context.Context, cluster location.Location, view fsm.View, contents *catalog.Contents) *CheckedImages {
	var blobs []images.Blob
	for o := range view.List(images.ManifestStore, "") {
		blobs = append(blobs, o.Value.(*images.Manifest).Spec.Blobs...)
	}
	for _, point := range contents.Points {
		if point.Finished {
			blobs = append(blobs, point.Blobs...)
		}
	}
	slices.SortFunc(blobs, func(a, b images.Blob) int { return strings.Compare(a.Digest, b.Digest) })
	blobs = slices.CompactFunc(blobs, func(a, b images.Blob) bool { return a.Digest == b.Digest })
	checked := &CheckedImages{Files: len(blobs)}
	if len(blobs) == 0 { // VerifyImages would take that for all files in the location
		return checked
	}
	intact, size, err := d.VerifyImages(ctx, cluster.Sub(location.ImagesDir), d.Keys, blobs, d.Progress)
	checked.Intact = intact
	checked.Bytes = size
	if err != nil {
		checked.Problem = err.Error()
	}
	return checked
}
