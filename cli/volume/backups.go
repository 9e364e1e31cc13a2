package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/holtapi"
)

// Backups lists the claims and their backups. An empty namespace or claim selects all.
func (c Cluster) Backups(ctx context.Context, namespace, claim string) ([]holtapi.BackedUpClaim, error) {
	query := url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamClaim: {claim}}
	var listed []holtapi.BackedUpClaim
	err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathVolumeBackups, Query: query.Encode()}, &listed)
	if err == nil && claim != "" && len(listed) == 0 {
		err = fmt.Errorf("the namespace %s has no PVC %s, and no backups of one; to select another namespace, use -n", namespace, claim)
	}
	return listed, err
}

// run starts an operation on the leader, shows its progress under a label, and returns its result.
func (c Cluster) run(ctx context.Context, path string, query url.Values, label string) ([]holtapi.BackedUpClaim, error) {
	last, err := c.follow(ctx, path, query, label)
	return last.Claims, err
}

// follow is like run, but returns the whole last update.
func (c Cluster) follow(ctx context.Context, path string, query url.Values, label string) (last holtapi.BackupUpdate, err error) {
	body, err := c.API.Stream(ctx, client.Request{Method: http.MethodPost, Path: path, Query: query.Encode()})
	if err != nil {
		return last, err
	}
	defer body.Close()
	updates := json.NewDecoder(body)
	for {
		var update holtapi.BackupUpdate
		err := updates.Decode(&update)
		switch {
		case ctx.Err() != nil:
			return last, errors.New("interrupted")
		case err != nil:
			return last, errors.New("the connection to the leader broke, so it is not known whether the operation has finished; run the command again")
		case update.Error != "":
			return last, errors.New(update.Error)
		case update.Done:
			return update, nil
		case update.Progress.Step != "":
			c.Progress(update.Progress.Step+" "+label, update.Progress.Done, update.Progress.Total)
		}
	}
}

// Backup backs up a claim and the other claims of its pods, and then the cluster's state.
func (c Cluster) Backup(ctx context.Context, namespace, claim string) ([]holtapi.BackedUpClaim, error) {
	taken, err := c.BackUpClaim(ctx, namespace, claim)
	if err != nil {
		return nil, err
	}
	return taken, c.BackUpState(ctx)
}

// BackUpClaim is Backup without the cluster's state.
func (c Cluster) BackUpClaim(ctx context.Context, namespace, claim string) ([]holtapi.BackedUpClaim, error) {
	return c.run(ctx, holtapi.PathVolumeBackup, url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamClaim: {claim}}, claim)
}

// BackUpState does nothing for a user who is not a cluster administrator. The leader then saves the state by itself if it has to.
func (c Cluster) BackUpState(ctx context.Context) error {
	_, err := c.run(ctx, holtapi.PathVolumeBackupState, nil, "")
	if apierrors.IsForbidden(err) {
		return nil
	}
	if err == nil {
		c.Note("Backed up the cluster's state and its pushed images.")
	}
	return err
}

// Selection chooses one backup of a claim. The zero value chooses the newest.
type Selection struct {
	ID string
	// At chooses the newest backup that is not later.
	At time.Time
}

// choose returns the claim with all its backups, and the selected one. It passes over damaged backups unless ID names one.
func (c Cluster) choose(ctx context.Context, namespace, name string, s Selection) (holtapi.BackedUpClaim, holtapi.VolumeBackup, error) {
	listed, err := c.Backups(ctx, namespace, name)
	if err != nil {
		return holtapi.BackedUpClaim{}, holtapi.VolumeBackup{}, err
	}
	claim := listed[0]
	list := fmt.Sprintf("holt volume backups %s -n %s", name, namespace)
	hasSkipped := false
	hasForeign := false
	hasReplaced := false
	for _, backup := range claim.Backups {
		// The list shows whole seconds, and a time that is copied from it must select that backup.
		isTooLate := !s.At.IsZero() && backup.Taken.Truncate(time.Second).After(s.At)
		switch {
		case s.ID == backup.ID:
			return claim, backup, nil
		case s.ID != "" || isTooLate:
		case isFromOtherNamespace(backup) && hasForeign:
		case isFromOtherNamespace(backup):
			hasForeign = true
			c.notef("Skipping the backup from %s, which is from another namespace with the same name. To use it anyway, pass --backup %s.",
				formatTime(backup.Taken), backup.ID)
		case backup.Damaged:
			hasSkipped = true
			c.notef("Skipping the backup from %s, which may be damaged. To try it anyway, pass --backup %s.", formatTime(backup.Taken), backup.ID)
		case backup.BeforeRestore && s.At.IsZero():
			hasReplaced = true
			c.notef("Skipping the backup from %s, which was taken before a restore. To use it anyway, pass --backup %s.", formatTime(backup.Taken), backup.ID)
		default:
			return claim, backup, nil
		}
	}
	var problem string
	switch {
	case len(claim.Backups) == 0:
		problem = "has no backups"
	case s.ID != "":
		problem = fmt.Sprintf("has no backup %q", s.ID)
	case hasReplaced:
		problem = "has only backups from before a restore"
	case hasSkipped:
		problem = "has no matching backup that is intact"
	case hasForeign:
		problem = "has no matching backup from the present namespace"
	default:
		oldest := claim.Backups[len(claim.Backups)-1]
		problem = fmt.Sprintf("has no backup from %s or before, because its oldest is from %s", formatTime(s.At), formatTime(oldest.Taken))
	}
	return claim, holtapi.VolumeBackup{}, fmt.Errorf("PVC %s %s; see %s", name, problem, list)
}

func backupQuery(namespace string, backup holtapi.VolumeBackup) url.Values {
	return url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamBackup: {backup.ID}, holtapi.ParamVolume: {backup.Volume}}
}

// Dump writes the saved output of a pod's backup command. After an error, out holds only a part of it.
func (c Cluster) Dump(ctx context.Context, namespace, name string, s Selection, out io.Writer) error {
	listed, backup, err := c.choose(ctx, namespace, name, s)
	if err != nil {
		return err
	}
	newest := slices.IndexFunc(listed.Backups, func(b holtapi.VolumeBackup) bool { return b.Dump })
	if !backup.Dump && newest >= 0 {
		dump := listed.Backups[newest]
		return fmt.Errorf("the backup from %s holds the volume's files, so use holt volume restore; to get the newest dump, from %s, pass --backup %s",
			formatTime(backup.Taken), formatTime(dump.Taken), dump.ID)
	}
	body, err := c.API.Stream(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathVolumeDump, Query: backupQuery(namespace, backup).Encode()})
	if err != nil {
		return err
	}
	defer body.Close()
	in, err := transfer.NewReceiver(body)
	if err != nil {
		return err
	}
	in.Sender = "the leader"
	c.notef("Reading backup %s from %s.", backup.ID, formatTime(backup.Taken))
	if _, err := io.Copy(out, c.measure(in, "downloading", in.Info.Bytes)); err != nil {
		return fmt.Errorf("the output is incomplete: %w", err)
	}
	return nil
}

// Forget deletes the backups of a volume, and says how many there were.
func (c Cluster) Forget(ctx context.Context, volume string) error {
	deleted, err := c.run(ctx, holtapi.PathVolumeForget, url.Values{holtapi.ParamVolume: {volume}}, volume)
	if err != nil {
		return err
	}
	var count int64
	for _, claim := range deleted {
		count += int64(len(claim.Backups))
	}
	c.notef("Deleted %s of volume %s.", formatCount(count, "backup"), volume)
	return nil
}
