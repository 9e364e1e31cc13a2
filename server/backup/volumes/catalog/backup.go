package catalog

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/restic"
)

var (
	idPattern = regexp.MustCompile(`^[0-9a-f]{12}$`)
	// repositoryPattern matches the name of a volume, followed by a number if it is not the volume's first repository.
	repositoryPattern = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*(_[0-9]+)?$`)
)

// Backup is the state of one or more volumes of a namespace at one instant.
type Backup struct {
	ID string `json:"id"`
	// Sequence orders the backups, even if a clock was wrong.
	Sequence int64 `json:"sequence"`
	// Taken is the instant, by the leader's clock.
	Taken time.Time `json:"taken"`
	// Pause is how long the pods stood still.
	Pause        time.Duration `json:"pause"`
	Node         string        `json:"node"`
	Namespace    string        `json:"namespace"`
	NamespaceUID types.UID     `json:"namespaceUID"`
	Volumes      []Volume      `json:"volumes"`
	// OnDemand says that the backup was taken for a recovery point that a user has asked for.
	OnDemand bool `json:"onDemand,omitempty"`
}

// Volume is one volume's part of a Backup.
type Volume struct {
	// Name is the name of the PersistentVolume.
	Name     string    `json:"name"`
	Claim    string    `json:"claim"`
	ClaimUID types.UID `json:"claimUID"`
	// Spec has the class, size and modes of the claim, so that it can be created again.
	Spec corev1.PersistentVolumeClaimSpec `json:"spec"`
	// Retain says that the volume had the reclaim policy Retain.
	Retain bool `json:"retain,omitempty"`
	// Restored says that the claim had been filled from a backup.
	Restored   bool   `json:"restored,omitempty"`
	Repository string `json:"repository"`
	Snapshot   string `json:"snapshot"`
	// Dump says that the snapshot holds the output of a command, and not the volume's files.
	Dump  bool  `json:"dump,omitempty"`
	Files int64 `json:"files"`
	// Bytes is the disk space that the data takes, and Sent is how much was uploaded.
	Bytes int64 `json:"bytes"`
	Sent  int64 `json:"sent"`
}

// NewID returns a random ID for a backup.
func NewID() string {
	var id [6]byte
	rand.Read(id[:])
	return hex.EncodeToString(id[:])
}

// IsID reports whether text has the form of a backup's ID.
func IsID(text string) bool { return idPattern.MatchString(text) }

// validate checks the fields that become parts of paths or arguments of restic.
func (b Backup) validate() error {
	isInvalid := func(v Volume) bool {
		return !repositoryPattern.MatchString(v.Repository) || !restic.IsID(v.Snapshot)
	}
	if !IsID(b.ID) || len(b.Volumes) == 0 || slices.ContainsFunc(b.Volumes, isInvalid) {
		return errors.New("it does not describe a backup")
	}
	return nil
}

// Repository is what the leader knows about a restic repository.
type Repository struct {
	Name string `json:"name"`
	// Keys maps the ID of each key of the key ring whose password opens the repository to the name of restic's key file.
	Keys map[string]string `json:"keys,omitempty"`
	// Verified is when all of its data was last read back, whatever the outcome. That covered the backups up to VerifiedSequence.
	Verified         time.Time `json:"verified,omitzero"`
	VerifiedSequence int64     `json:"verifiedSequence,omitempty"`
	// Damage says what is wrong with the repository. A damaged repository gets no more backups, and is not pruned.
	Damage string `json:"damage,omitempty"`
	// Expired has the snapshots that the next prune deletes, and Pruned is the time of the last one.
	Expired []string  `json:"expired,omitempty"`
	Pruned  time.Time `json:"pruned,omitzero"`
}

// RepositoryName returns the name of a volume's nth repository, counting from 1. A volume gets another repository when the
// previous one is damaged.
func RepositoryName(volume string, n int) string {
	if n == 1 {
		return volume
	}
	return volume + "_" + strconv.Itoa(n)
}

// VolumeOf returns the volume that a repository was created for.
func VolumeOf(repository string) string {
	volume, _, _ := strings.Cut(repository, "_")
	return volume
}

func (r Repository) validate() error {
	isInvalid := func(snapshot string) bool { return !restic.IsID(snapshot) }
	if !repositoryPattern.MatchString(r.Name) || slices.ContainsFunc(r.Expired, isInvalid) {
		return errors.New("it does not describe a repository")
	}
	return nil
}
