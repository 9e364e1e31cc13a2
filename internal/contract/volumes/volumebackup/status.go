package volumebackup

import (
	"encoding/json"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// The ConfigMap with the Settings. It exists if the cluster backs up its volumes, or did so in the past.
const (
	SettingsNamespace = metav1.NamespaceSystem
	SettingsName      = "holt-backups"
	settingsKey       = "settings"
)

// Settings describe the backups of the whole cluster.
type Settings struct {
	// Location is the value of --backup-to.
	Location string          `json:"location"`
	Interval metav1.Duration `json:"interval"`
	// Since is when the cluster was first configured with this location.
	Since time.Time `json:"since"`
	// Used says that the location has been written to, so it must not be empty.
	Used bool `json:"used,omitempty"`
	// Missing says that the location no longer has what was written to it.
	Missing bool `json:"missing,omitempty"`
	// Problem says what is wrong with the backups as a whole, and gives the next step.
	Problem string `json:"problem,omitempty"`
	// PointProblem says why the recovery points of a namespace are failing, if that has no PVC whose status could say so.
	PointProblem string `json:"pointProblem,omitempty"`
	// KeysProblem gives the next step if the keys of the backups exist only on the servers. It is not stored, because the reader
	// derives it from the list of keys.
	KeysProblem string `json:"-"`
}

// SettingsOf decodes the ConfigMap. It returns the zero Settings if the ConfigMap is malformed.
func SettingsOf(configMap *corev1.ConfigMap) Settings {
	return decode[Settings](configMap.Data[settingsKey])
}

// Data returns the data of the ConfigMap.
func (s Settings) Data() map[string]string { return map[string]string{settingsKey: encode(s)} }

// StatusAnnotation of a claim holds its Status as JSON. The leader corrects the annotation if somebody else changes it.
const StatusAnnotation = "volumes.holt.dev/backup-status"

// Status describes the backups of one claim.
type Status struct {
	// Claim is the claim's UID, so that a copy of the claim does not inherit the status.
	Claim types.UID `json:"claim"`
	// LastGood is the time of the newest backup that is not known to be damaged.
	LastGood time.Time `json:"lastGood,omitzero"`
	// Verified is when the repository of that backup was last read back.
	Verified time.Time `json:"verified,omitzero"`
	// Dump says that the backup is the output of a command.
	Dump bool `json:"dump,omitempty"`
	// Problem says why the last backup or restore failed, and gives the next step.
	Problem string `json:"problem,omitempty"`
	// OutputIsSeparate comes with each Problem, unless the leader is of v0.4.0, which quotes a backup command's output there.
	OutputIsSeparate bool `json:"outputIsSeparate,omitempty"`
	// Unprotected says that no backup can be taken until somebody has fixed the Problem.
	Unprotected bool `json:"unprotected,omitempty"`
	// Warning is about the earlier backups, which may be damaged, or could not be verified or pruned.
	Warning string `json:"warning,omitempty"`
	// Interval is set if the namespace has its own, and Unscheduled if it has turned the scheduled backups off.
	Interval    metav1.Duration `json:"interval,omitzero"`
	Unscheduled bool            `json:"unscheduled,omitempty"`
	// RestoredBytes and TotalBytes are the progress of a restore into the claim.
	RestoredBytes int64 `json:"restoredBytes,omitempty"`
	TotalBytes    int64 `json:"totalBytes,omitempty"`
}

// StatusOf returns the claim's status, or the zero Status.
func StatusOf(claim *corev1.PersistentVolumeClaim) Status {
	status := decode[Status](claim.Annotations[StatusAnnotation])
	if status.Claim != claim.UID {
		return Status{}
	}
	return status
}

// Encode returns the value of the annotation.
func (s Status) Encode() string { return encode(s) }

// decode returns the zero value for malformed text.
func decode[T any](text string) T {
	var value, zero T
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		return zero
	}
	return value
}

func encode(value any) string {
	text, _ := json.Marshal(value) // only a time after the year 9999 can fail, and empty text decodes as the zero value
	return string(text)
}
